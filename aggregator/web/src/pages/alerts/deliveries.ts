// Sums up the delivery steps of an alert's explanation.

interface Step {
  stage: string;
  mark: string;
  text: string;
  change?: string | null;
}

/**
 * The receivers that got a notification, the notifications that were given up, and the last delay of each receiver that
 * has got none since.
 */
export function deliveriesOf<T extends Step>(steps: T[]): { receivers: string[]; failures: T[] } {
  const [receivers, failures] = [new Set<string>(), new Map<string, T>()];
  for (const step of steps.filter(({ stage }) => stage === "page")) {
    const receiver = step.mark === "pass" ? /^`\w*` delivered to (.+)$/.exec(step.text)?.[1] : undefined;
    if (receiver !== undefined) {
      receivers.add(receiver);
      failures.delete(`quorate notify test ${receiver}`);
    } else if (step.mark === "wait") failures.set(step.change ?? step.text, step);
    else if (step.mark === "stop") {
      // Giving up ends the retries. Under its own key, no later delivery or retry hides it.
      failures.delete(step.change ?? "");
      failures.set(step.text, step);
    }
  }
  return { receivers: [...receivers], failures: [...failures.values()] };
}
