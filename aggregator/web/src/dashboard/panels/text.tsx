// The text panel.
import type { JSX } from "preact";
import { useEffect, useMemo, useState } from "preact/hooks";
import { Loaded } from "../../components/feedback";
import { resolve } from "../../time-range";
import { useModule } from "../../use-module";
import { extend, fill } from "../interpolate";
import { get, text, type Json } from "../json";
import type { LinkContext } from "../links";
import { rangeVariables } from "../timing";

const loadMarkup = (): Promise<typeof import("./markup")> => import("./markup");

interface Props {
  panel: Json;
  context: LinkContext;
  /** The dashboard's refresh interval. */
  everyMs?: number;
}

export function TextPanel({ panel, context: outer, everyMs }: Props): JSX.Element {
  const [mode, content] = [get(panel, "options.mode"), text(get(panel, "options.content"))];
  const [interval, setRange] = useState(() => resolve(outer.range));
  const showsTime = /\$\{?__(from|to|range)/.test(content);
  useEffect(() => {
    if (!showsTime) return;
    const update = (): void => setRange(resolve(outer.range));
    const timer = everyMs && setInterval(update, everyMs);
    update();
    return () => clearInterval(timer);
  }, [outer, everyMs, showsTime]);
  const context = useMemo(
    () => ({ ...outer, scope: extend(outer.scope, rangeVariables(interval)) }),
    [outer, interval],
  );
  const module = useModule(loadMarkup);
  if (mode === "code" || mode === "text")
    return (
      <pre class="dash-scroll" tabIndex={0}>
        {fill(content, context.scope)}
      </pre>
    );
  return (
    <Loaded from={module}>
      {({ Markup }) => <Markup source={content} isHtml={mode === "html"} context={context} />}
    </Loaded>
  );
}
