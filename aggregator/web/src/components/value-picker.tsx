// Picks one value of a label, or all.
import type { JSX } from "preact";
import { compareNames } from "../format";
import { printable } from "../pages/logs/log-text";

export interface ValuePickerProps {
  /** Capitalised and singular. */
  noun: string;
  /** Empty for all. It is offered even if it is not among the values. */
  value?: string;
  onPick: (value: string) => void;
}

export function ValuePicker({
  noun,
  values,
  value = "",
  onPick,
}: ValuePickerProps & { values: string[] }): JSX.Element {
  const sorted = [...new Set([...values, value])].filter(Boolean).sort(compareNames);
  return (
    <select aria-label={noun} value={value} onChange={(event) => onPick(event.currentTarget.value)}>
      <option value="">All {noun.toLowerCase()}s</option>
      {sorted.map((one) => (
        <option key={one} value={one}>
          {printable(one)}
        </option>
      ))}
    </select>
  );
}
