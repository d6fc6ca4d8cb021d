/** Calendar days in a shop's time zone. A date is written as `2027-01-31`. */

export const DAY_MS = 86_400_000;
export const MINUTE_MS = 60_000;

export const dateAt = (ms: number, timeZone: string): string => new Date(ms).toLocaleDateString("sv", { timeZone });
export const addDays = (date: string, days: number): string => dateAt(Date.parse(date) + days * DAY_MS, "UTC");

/** Returns the first moment of a date. A search also finds it where daylight saving skips midnight. */
export function startOf(date: string, timeZone: string): number {
  let before = (Date.parse(date) - DAY_MS) / MINUTE_MS;
  let within = (Date.parse(date) + DAY_MS) / MINUTE_MS;
  while (within - before > 1) {
    const middle = Math.floor((before + within) / 2);
    if (dateAt(middle * MINUTE_MS, timeZone) < date) before = middle;
    else within = middle;
  }

  return within * MINUTE_MS;
}

/** Returns the minute of the UTC day at which a time zone's current day has begun. */
export const midnightMinute = (nowMs: number, timeZone: string): number =>
  (startOf(dateAt(nowMs, timeZone), timeZone) % DAY_MS) / MINUTE_MS;

/** Returns a time zone's name, or the device's zone if the browser does not know that name. */
export function knownTimeZone(timeZone?: string): string {
  try {
    return new Intl.DateTimeFormat("en", { timeZone }).resolvedOptions().timeZone;
  } catch {
    return knownTimeZone();
  }
}
