// Numbers, sizes and times as text.

const whole = new Intl.NumberFormat("en");
const short = new Intl.NumberFormat("en", { notation: "compact", maximumFractionDigits: 1 });
const DATE_TIME = { dateStyle: "medium", timeStyle: "long", hourCycle: "h23" } as const;
const dateTime = new Intl.DateTimeFormat(undefined, DATE_TIME);

export const count = (value: number) => whole.format(value);
export const compact = (value: number) => short.format(value);
/** In the browser's zone, which the text names. */
export const time = (unixMs: number) => dateTime.format(unixMs);

/** In an IANA zone, or in the browser's if there is none. */
export function timeIn(timeZone: string | null, unixMs: number): string {
  try {
    return new Date(unixMs).toLocaleString(undefined, {
      ...DATE_TIME,
      timeZone: timeZone ?? undefined,
    });
  } catch {
    // The broker's zone data can be newer than the browser's.
    return time(unixMs);
  }
}

export function plural(value: number, noun: string): string {
  return `${count(value)} ${noun}${value === 1 ? "" : "s"}`;
}

export function rate(perSecond = 0): string {
  return `${count(perSecond < 10 ? Math.round(perSecond * 10) / 10 : Math.round(perSecond))}/s`;
}

export function percent(fraction: number): string {
  return fraction > 0 && fraction < 0.01 ? "<1%" : `${Math.round(fraction * 100)}%`;
}

export function bytes(value: number): string {
  const power = Math.min(Math.floor(Math.log2(Math.max(value, 1)) / 10), 5);
  const scaled = value / 1024 ** power;
  const unit = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"][power];
  return `${scaled.toFixed(power > 0 && scaled < 100 ? 1 : 0)} ${unit}`;
}

const UNITS = [
  ["d", 86_400_000],
  ["h", 3_600_000],
  ["min", 60_000],
  ["s", 1000],
] as const;

/** The two largest units: `2 h 5 min`. */
export function duration(ms: number): string {
  const index = UNITS.findIndex(([, size]) => ms >= size);
  const [first, second] = [UNITS[index], UNITS[index + 1]];
  if (!first) return `${Math.max(Math.round(ms), 0)} ms`;
  const rest = second ? Math.floor((ms % first[1]) / second[1]) : 0;
  return `${Math.floor(ms / first[1])} ${first[0]}${rest ? ` ${rest} ${second?.[0]}` : ""}`;
}

const LAST_BUCKET_MS = 6 * 3_600_000;

/** The broker reports a percentile as the upper bound of its bucket. */
export function percentile(ms?: number | null): string {
  if (ms == null) return "–";
  if (ms > LAST_BUCKET_MS) return `> ${duration(LAST_BUCKET_MS)}`;
  return `≤ ${ms >= 1000 && ms < 60_000 ? `${ms / 1000} s` : duration(ms)}`;
}

/** A leader counts in its memory, so each view says when its counts began. */
export function countedSince(unixMs?: number | null): string {
  return unixMs
    ? `The broker has counted since ${time(unixMs)}.`
    : "The broker has counted no delivery yet.";
}

export function relative(unixMs: number): string {
  const ms = unixMs - Date.now();
  if (Math.abs(ms) < 1000) return "now";
  return ms > 0 ? `in ${duration(ms)}` : `${duration(-ms)} ago`;
}

/** A JSON value as text; a string has no quotes. */
export function plain(value: unknown): string {
  return typeof value === "string" ? value : JSON.stringify(value);
}

/** `dead_lettering` as `dead lettering`. */
export const words = (code: string) => code.replaceAll("_", " ");
