// The options that both a definition and a client take.

import type { Known } from "../core/unknown-options.js";
import type { MessageOptions, PrepareOptions, ScheduleOptions } from "./model.js";

const CONTENT = { tenant: true, priority: true, ttlMs: true, cost: true, headers: true } as const;

export const MESSAGE_OPTIONS: Known<MessageOptions> = {
  ...CONTENT,
  delayMs: true,
  idempotencyKey: true,
};

export const PREPARE_OPTIONS: Known<PrepareOptions> = { ...MESSAGE_OPTIONS, track: true };

export const SCHEDULE_OPTIONS: Known<ScheduleOptions> = {
  ...CONTENT,
  cron: true,
  everyMs: true,
  timeZone: true,
  spreadMs: true,
  catchUpMs: true,
  idHeader: true,
  paused: true,
};
