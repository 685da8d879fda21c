// The values that `Management` takes and returns. Times are milliseconds since the Unix epoch.

import type { Body } from "../core/bytes.js";
import type { Abortable, TlsOptions, TokenCallback } from "../core/options.js";
import type { Key } from "../fila/model.js";

/** The options of `Management`. Pass `apiKey`, `token`, or `username` and `password`. */
export interface ManagementOptions {
  apiKey?: string;
  token?: TokenCallback;
  username?: string;
  password?: string;
  /** Default: the virtual host that a Fila client with the same API key uses. */
  vhost?: string;
  /** The certificates for `https`. */
  tls?: TlsOptions;
  /** The time limit for each request, including its wait for a connection. Default: 30,000. */
  timeoutMs?: number;
  /** Receives warnings of options and schedules. `false` discards them. Default: `console.warn`. */
  log?: ((line: string) => void) | false;
}

/**
 * Any settings of a queue, by the broker's names, such as `{ "max-length": 100, fairness: "time" }`.
 * Durations are milliseconds, and `null` selects the default. The broker validates them.
 */
export type Settings = Record<string, unknown>;

/** What `pause` and `resume` act on. */
export interface PauseScope extends Abortable {
  /** `""` is the key of messages without one. Default: the whole queue. */
  fairnessKey?: Key;
}

/** The overrides of one fairness key. `null` removes one, and an absent one is kept. */
export interface KeyLimits {
  /** The most messages of the key that consumers may hold at once. */
  limit?: number | null;
  weight?: number | null;
}

/** The options of `controls`. */
export interface ControlsOptions extends Abortable {
  /** Lists this key even if it has no controls. */
  fairnessKey?: Key;
}

/** What holds back the messages of a queue. */
export interface Controls {
  pause: Pause | null;
  maxInFlight: number | null;
  maxInFlightPerKey: number | null;
  messagesHeld: number;
  fairnessKeys: KeyControls[];
}

/** The controls and counts of one fairness key. */
export interface KeyControls extends Required<KeyLimits> {
  key: string;
  pause: Pause | null;
  cooldown: Cooldown | null;
  /** The limit in effect. */
  maxInFlight: number | null;
  inFlight: number;
  waiting: number;
}

/** The pause of a queue or of a fairness key. */
export interface Pause {
  startedAt: number;
  /** `null` if only `resume` ends the pause. */
  endsAt: number | null;
}

/** A time in which a fairness key starts no delivery, or only a trial. */
export interface Cooldown {
  remainingMs: number;
  needsTrial: boolean;
  /** The key's failures since its last acknowledgement. */
  failures: number;
  error: string | null;
}

/** How to find a single message. */
export interface LookupOptions extends Abortable {
  /** `message_id` is the property of AMQP and FireMQ. Default: `id`, which `send` returns. */
  by?: "id" | "idempotency_key" | "message_id";
  /** With `by: "idempotency_key"`, for a queue whose `dedup-key` has both keys. */
  fairnessKey?: Key;
}

/** The options of `show`. */
export interface ShowOptions extends ReleaseOptions {
  /** With an idempotency key, returns how the job ended instead of `message_not_found`. */
  outcome?: boolean;
}

/** The options of `release`. */
export interface ReleaseOptions extends LookupOptions {
  /** The most bytes to return of the payload. Default: 4,096. */
  payloadBytes?: number;
}

/** The options of `purge`. */
export interface PurgeOptions extends Abortable {
  /** Frees the deduplication keys, so that the jobs can be sent again. */
  forgetKey?: boolean;
  /** The `tail` of a dry run in `removals`. The messages that arrived later stay. */
  before?: string;
}

/** The options of `cancel`. */
export interface CancelOptions extends LookupOptions, Omit<PurgeOptions, "before"> {
  /** Also removes a leased message. Its worker aborts the handler at the next renewal. */
  force?: boolean;
}

/** A message and its history. */
export interface MessageInfo {
  id: string;
  /** Where the message is, which may be the dead-letter queue. */
  queue: string;
  /** `null` if only the history remains, as after a cancellation. */
  message: StoredMessage | null;
  history: {
    /** Earlier events may be missing. `null` if the queue keeps no history. */
    since: number | null;
    /** The number of events that later ones have replaced. */
    omitted: number;
    /** Oldest first. */
    events: HistoryEvent[];
  };
  /** Set if a cancellation with `forgetKey` has found only the key. */
  hadLeft?: boolean;
  /** Set if `show` has found the idempotency key of a job that has ended. */
  outcome?: JobOutcome;
}

/** How a job ended. */
export interface JobOutcome {
  /** Such as `completed`, `expired` or `cancelled`. */
  kind: string;
  reason: string | null;
  /** If true, `reason` and `at` say how the job left the dead-letter queue. */
  fromDeadLetterQueue: boolean;
  at: number;
  summary: string;
}

/** A message in a queue. */
export interface StoredMessage {
  /** Such as `ready`, `delayed` or `leased`. */
  state: string;
  payload: Uint8Array;
  /** Whether `payload` is only the first `payloadBytes` of the payload. */
  truncated: boolean;
  headers: Record<string, unknown>;
  fairnessKey: string;
  priority: number;
  /** The failed deliveries so far. */
  attempts: number;
  enqueuedAt: number;
  /** When a delayed message becomes ready. */
  dueAt: number | null;
  /** Why the message was last dead-lettered, and from which queue. */
  deadLetter: { reason: string; error: string | null; queue: string } | null;
}

/** Something that happened to a message. */
export interface HistoryEvent {
  at: number;
  /** Such as `nacked` or `dead_lettered`. */
  event: string;
  attempt: number;
  /** The consumer's tag, which for Fila is the client's `name`. */
  consumer: string | null;
  connection: string | null;
  error: string | null;
  /** Why the message was dead-lettered or dropped. */
  reason: string | null;
}

/** Selects the messages that match every field. It needs at least one. */
export interface Filter {
  /** Such as `ready` or `delayed`. */
  state?: string;
  fairnessKey?: Key;
  /** Headers, each as `NAME:VALUE`. */
  header?: string[];
  /** Text in the payload. */
  contains?: string;
  /** The dead-letter reason. */
  reason?: string;
  /** The last error of a dead letter, apart from its IDs and numbers. */
  error?: string;
  /** `true` selects only dead letters. */
  deadLetters?: boolean;
  /** The queue that a dead letter left last. */
  origin?: string;
  /** The broker's ID of one message. */
  id?: string;
}

/** The options of `remove`. */
export interface RemoveOptions extends PurgeOptions {
  /** The most messages to remove. Default: all. */
  count?: number;
  /** The most messages to remove in a second. Default: no limit. */
  rate?: number;
  /** Only counts the messages. */
  dryRun?: boolean;
  /** Also removes leased messages. Their workers abort the handlers at the next renewal. */
  force?: boolean;
}

/** The result of `remove`. */
export interface Removal {
  matched: number;
  removed: number;
  /** The matching messages that stay in the queue, such as leased ones. */
  skipped: number;
}

/** The progress of a removal. */
export interface RemovalStatus extends Removal {
  id: string;
  /** `running`, `done`, `cancelled` or `failed`. */
  state: string;
  /** The fairness key of its filter. */
  fairnessKey?: string;
  dryRun: boolean;
  /** The messages in the queue at its start. */
  total: number;
  /** For a dry run, the end of the queue at its start. */
  tail?: string;
  examined: number;
  error: string | null;
}

/** The running and recently ended removals of a queue, oldest first. */
export interface RemovalList {
  removals: RemovalStatus[];
  /** A node did not answer, so its removals are missing. */
  partial: boolean;
}

/** The times and the message of a schedule. Pass `cron` or `everyMs`. */
export interface ScheduleSpec {
  /** Five fields such as `0 9 * * mon-fri`, or a name such as `@daily`. */
  cron?: string | null;
  /** The multiples of this interval since the Unix epoch, from 1,000. */
  everyMs?: number | null;
  /** The IANA time zone of `cron`. Default: UTC. */
  timeZone?: string | null;
  /** Delays every occurrence by the same time below this, from a hash of the schedule's name. */
  spreadMs?: number;
  /** How late an occurrence may be stored. Default: 24 hours. */
  catchUpMs?: number;
  /** A header that gets a new UUID in each message. */
  idHeader?: string | null;
  /** Creates the schedule paused. An existing schedule keeps its state. */
  paused?: boolean;
  message?: ScheduledMessageInput;
}

/** Which schedule of the same name `setSchedule` may replace. */
export interface ScheduleReplacement {
  /** Replaces it even if it has another tenant or job name. */
  replace?: boolean;
  /** The job names that count as the same job. */
  formerJobs?: readonly string[];
}

/** The message that a schedule stores. */
export interface ScheduledMessage {
  payload: Uint8Array;
  /** Empty if the message has none. */
  fairnessKey: string;
  headers: Record<string, unknown>;
  contentType: string | null;
  ttlMs: number | null;
  weight: number;
  /** The schedule names no weight, so its key keeps its own. A `weight` of 1 then counts as none. */
  keepsWeight?: boolean;
  priority: number;
}

/** What `setSchedule` takes as the message. */
export interface ScheduledMessageInput
  extends Partial<Omit<ScheduledMessage, "payload" | "fairnessKey">> {
  payload?: Body;
  /** Instead of `payload`, a value to encode. `contentType` then defaults to `application/json`. */
  json?: unknown;
  fairnessKey?: Key;
}

/** A schedule and its state. */
export interface Schedule extends Required<ScheduleSpec> {
  name: string;
  message: ScheduledMessage;
  /** The next three occurrences; empty while the schedule is paused. */
  nextTimes: number[];
  /** The last occurrence that was stored. */
  lastTime: number | null;
  /**
   * An occurrence that was not stored, with a cause such as `late` or `refused`. It is set until a
   * message is stored, or the schedule is paused.
   */
  missed: { time: number; cause: string; error: string } | null;
  /** Set if the pattern may have other times than were meant. `setSchedule` logs them. */
  warnings?: string[];
}

/** The options of `schedules`. */
export interface ScheduleFilter extends Abortable {
  /** Lists only the schedules whose message has this key. */
  fairnessKey?: Key;
}

/** Selects a job batch, together with its queue and name. */
export interface JobBatchOptions extends Abortable {
  /** Default: the batch's jobs have no fairness key. */
  fairnessKey?: Key;
}

/** The options of `cancelJobBatch`. */
export interface CancelJobBatchOptions extends JobBatchOptions {
  /** Also removes later jobs of that name, until the queue forgets the batch. */
  block?: boolean;
}

/** The options of `sendJobBatch`. */
export interface SendJobBatchOptions extends JobBatchOptions {
  finalJob?: FinalJob;
}

/** The options of `closeJobBatch`. */
export interface CloseJobBatchOptions extends SendJobBatchOptions {
  /** Lets an unknown batch finish at once, without jobs. */
  allowEmpty?: boolean;
  /** @internal */
  duplicates?: Record<string, string>;
}

/** The job that the broker stores once all jobs have completed. It has the batch's tenant. */
export interface FinalJob extends Pick<ScheduledMessageInput, "payload" | "json" | "contentType"> {
  queue: string;
  headers?: Record<string, string>;
  /** Stores the job even if others have failed or were removed. */
  always?: boolean;
}

/** The progress of a batch. */
export interface JobBatch {
  name: string;
  fairnessKey: string;
  state: "open" | "closed" | "finished" | "failed" | "cancelled";
  /** The sum of the other four counts. */
  total: number;
  pending: number;
  completed: number;
  failed: number;
  removed: number;
  createdAt: number;
  /** `error` says why the queue has refused a waiting job. */
  finalJob: {
    queue: string;
    state: "planned" | "waiting" | "stored" | "dropped";
    error: string | null;
  } | null;
  /** This call has closed or cancelled the batch. */
  changed: boolean;
}

/** The options of `jobBatches`. */
export interface JobBatchFilter extends Abortable {
  fairnessKey?: Key;
  state?: JobBatch["state"];
}
