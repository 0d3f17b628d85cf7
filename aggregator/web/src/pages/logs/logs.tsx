// The places that show logs. Their code is loaded when one of them is first shown.
import type { JSX } from "preact";
import { Loaded } from "../../components/feedback";
import { Page } from "../../components/layout";
import { RangePicker } from "../../components/range-picker";
import { useModule } from "../../use-module";
import type { ErrorLine } from "./error-lines";
import type { LogSource } from "./service-errors";

const loadViews = (): Promise<typeof import("./log-view")> => import("./log-view");

export function LogsPage(): JSX.Element {
  return (
    <Page title="Logs" actions={<RangePicker />}>
      <Loaded from={useModule(loadViews)}>{({ LogView }) => <LogView />}</Loaded>
    </Page>
  );
}

export function NodeLogs({ node }: { node: { node: string } }): JSX.Element {
  return <Loaded from={useModule(loadViews)}>{({ LogView }) => <LogView node={node.node} />}</Loaded>;
}

export function ServiceLogs(source: LogSource): JSX.Element {
  return <Loaded from={useModule(loadViews)}>{({ ServiceErrors }) => <ServiceErrors {...source} />}</Loaded>;
}

export function EvidenceLogs({ lines }: { lines: ErrorLine[] }): JSX.Element {
  return <Loaded from={useModule(loadViews)}>{({ ErrorLines }) => <ErrorLines lines={lines} />}</Loaded>;
}
