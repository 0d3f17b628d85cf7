// The dashboard pages. Their code is loaded when one of them is first shown.
import type { JSX } from "preact";
import { Loaded } from "../../components/feedback";
import { useModule } from "../../use-module";
import { useDashboard } from "./dashboard-api";

const loadViews = (): Promise<typeof import("./dashboard-page")> => import("./dashboard-page");

export function DashboardsPage({ uid }: { uid?: string }): JSX.Element {
  // The dashboard and the code that draws it load at the same time.
  const record = useDashboard(uid);
  return (
    <Loaded from={useModule(loadViews)}>
      {({ DashboardList, DashboardPage }) =>
        uid === undefined ? <DashboardList /> : <DashboardPage uid={uid} from={record} />
      }
    </Loaded>
  );
}
