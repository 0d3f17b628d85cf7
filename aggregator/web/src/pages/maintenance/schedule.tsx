// The fields for when a mute runs. The aggregator converts a window's start from the chosen time zone.
import type { JSX } from "preact";
import type { Body } from "../../api/client";
import { Field, type Fields } from "../../components/form";
import { formatDuration, parseDuration } from "../../format";
import { TextField, VERBATIM } from "../admin/fields";
import { secondsIn } from "../silences/duration-field";
import type { MaintenanceWindow } from "./mutes";

export type When = "now" | "later" | "daily" | "weekdays" | "monthly";

type Schedule = Pick<
  Body<"/api/v1/maintenance-windows", "post">,
  "start" | "duration_seconds" | "time_zone" | "weekdays" | "month_day"
>;

const WHENS: Record<When, string> = {
  now: "Now",
  later: "Once, at a set time",
  daily: "Every day",
  weekdays: "On chosen weekdays",
  monthly: "On a day of each month",
};

export const REPEATING: When[] = ["daily", "weekdays", "monthly"];

const WEEKDAYS = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"];

interface Props {
  when: When;
  onChange: (when: When) => void;
  offered: When[];
  /** Only a window has a time zone of its own. */
  hasZone: boolean;
  old?: MaintenanceWindow;
}

export function ScheduleFields({ when, onChange, offered, hasZone, old }: Props): JSX.Element {
  const shown = textsOf(old);
  return (
    <>
      <div class="grid admin-fields">
        <Field label="When">
          <select value={when} onChange={(event) => onChange(event.currentTarget.value as When)}>
            {offered.map((value) => (
              <option key={value} value={value}>
                {WHENS[value]}
              </option>
            ))}
          </select>
        </Field>
        <TextField label="Duration" name="duration" value={shown.duration} hint="Such as 30m, 2h or 1d." required />
      </div>
      {when === "weekdays" && <Weekdays chosen={old ? weekdaysOf(old) : []} />}
      {when === "monthly" && (
        <Field label="Day of the month" hint="A shorter month uses its last day.">
          <input name="month_day" type="number" min={1} max={31} defaultValue={old?.month_day ?? ""} required />
        </Field>
      )}
      {when !== "now" && (
        <div class="grid admin-fields">
          <Field label="Start" hint={repeats(when) && "It runs at this time of day, from this date on."}>
            <input name="start" type="datetime-local" defaultValue={shown.start} required />
          </Field>
          {hasZone && <ZoneField zone={shown.zone} />}
        </div>
      )}
    </>
  );
}

export function repeats(when: When): boolean {
  return REPEATING.includes(when);
}

export function whenOf(window: MaintenanceWindow): When {
  if (window.month_day) return "monthly";
  const days = weekdaysOf(window);
  if (days.length === WEEKDAYS.length) return "daily";
  return days.length > 0 ? "weekdays" : "later";
}

/** What `ScheduleFields` submitted, for a window. */
export function scheduleOf(fields: Fields, when: When, old?: MaintenanceWindow): Schedule {
  const weekdays = when === "daily" ? WEEKDAYS.map((day) => day.toLowerCase()) : fields.all("weekdays");
  if (when === "weekdays" && weekdays.length === 0) throw new Error("Tick at least one weekday.");

  // The form rounds the start, so an unchanged one is not sent.
  const shown = textsOf(old);
  const start = fields.text("start");
  const zone = fields.text("time_zone") || shown.zone;
  const isChanged = start !== shown.start || zone !== shown.zone;
  return {
    start: start && isChanged ? start : undefined,
    duration_seconds: secondsIn(fields.text("duration")),
    time_zone: zone,
    weekdays,
    month_day: when === "monthly" ? Number(fields.text("month_day")) : undefined,
  };
}

/** Empty for a window that runs once. The days are those of its own time zone. */
export function repetitionText(window: MaintenanceWindow): string {
  const days = weekdaysOf(window);
  const clock = `at ${textsOf(window).start.slice(11)} ${window.time_zone}`;
  if (window.month_day) return `on day ${window.month_day} of each month ${clock}`;
  if (days.length === WEEKDAYS.length) return `daily ${clock}`;
  return days.length > 0 ? `every ${days.join(", ")} ${clock}` : "";
}

/** As the value of a `datetime-local` field. Swedish dates have the order of ISO 8601. */
export function localMinute(time: Date, timeZone: string): string {
  return time.toLocaleString("sv-SE", { timeZone }).slice(0, 16).replace(" ", "T");
}

function Weekdays({ chosen }: { chosen: string[] }): JSX.Element {
  return (
    <div class="row weekdays" role="group" aria-label="Weekdays">
      {WEEKDAYS.map((day) => (
        <label key={day}>
          <input name="weekdays" type="checkbox" value={day.toLowerCase()} defaultChecked={chosen.includes(day)} />{" "}
          {day}
        </label>
      ))}
    </div>
  );
}

function ZoneField({ zone }: { zone: string }): JSX.Element {
  return (
    <Field label="Time zone">
      <input {...VERBATIM} name="time_zone" list="time-zones" defaultValue={zone} required />
      <datalist id="time-zones">
        {Intl.supportedValuesOf("timeZone").map((name) => (
          <option key={name} value={name} />
        ))}
      </datalist>
    </Field>
  );
}

/** A weekly window runs on the weekday of its start. */
function weekdaysOf({ weekly, weekdays, start, time_zone: timeZone }: MaintenanceWindow): string[] {
  if (weekly) return [new Date(start).toLocaleDateString("en", { weekday: "short", timeZone })];
  return WEEKDAYS.filter((day) => weekdays?.includes(day.toLowerCase()));
}

function textsOf(old?: MaintenanceWindow): { start: string; zone: string; duration: string } {
  const own = Intl.DateTimeFormat().resolvedOptions().timeZone;
  if (!old) return { start: "", zone: own, duration: "1h" };

  const zone = old.time_zone || own;
  const start = localMinute(new Date(old.start), zone);

  const seconds = old.duration_seconds;
  const rounded = formatDuration(seconds);
  return { start, zone, duration: parseDuration(rounded) === seconds ? rounded : `${seconds}s` };
}
