// What every type of panel is given to draw.
import type { StyledField } from "../display";
import type { Json } from "../json";
import type { LinkContext } from "../links";
import type { PanelData } from "../query";

export interface ViewProps {
  panel: Json;
  title: string;
  data: PanelData;
  /** After transformations and overrides. */
  frames: StyledField[][];
  context: LinkContext;
}
