// The headers of reports. See docs/reference/reports.md.

export const TRACK_HEADER = "tanda-track";
export const ON_DEAD_LETTER_HEADER = "tanda-on-dead-letter";
export const CONTINUED_HEADER = "tanda-continued";

/** Neither an application nor its middleware can set these. */
export const RESERVED_HEADERS = [TRACK_HEADER, ON_DEAD_LETTER_HEADER, CONTINUED_HEADER];
