/** The clients of one node, and what is counted over all of them. */
import { REQUEST_BYTES_MAX, REQUEST_LIMITS, type RequestLimits } from '@kvd/redis';
import { memoryPlan } from '../resources/memory-plan.ts';
import { LimitedWarnings } from '../runtime/limited-warnings.ts';
import { SizedCache } from '../runtime/sized-cache.ts';
import { CONNECTIONS_MAX } from '../settings/client-limits.ts';
import { DEFAULTS } from '../settings/config.ts';
import { type LiveSettings, liveSettings } from '../settings/live-settings.ts';
import { MAX_MEMORY_BYTES } from '../settings/memory-shares.ts';
import { CommandStats } from '../stats/command-stats.ts';
import { DenialLog } from '../stats/denial-log.ts';
import { TimeHistogram } from '../stats/histograms.ts';
import { SlowLog } from '../stats/slow-log.ts';
import { TrafficRates } from '../stats/traffic-rates.ts';
import { Admission } from './admission.ts';
import { ByteGauge } from './byte-gauge.ts';
import { ClientPause } from './client-pause.ts';
import { LargeRequests } from './large-requests.ts';
import { LoginLimit } from './login-limit.ts';

/** Only this many different first words of errors are counted, since some come from what clients send. */
const ERROR_WORDS_MAX = 128;

export class ClientRegistry<Session extends { readonly id: number } = { readonly id: number }> {
  /** The sessions by id, in the order in which they connected. */
  readonly #sessions = new Map<number, Session>();
  /** How long commands took, by kind. */
  readonly times = { read: new TimeHistogram(), write: new TimeHistogram(), other: new TimeHistogram() };
  /** The most clients that may be connected at once. */
  readonly most: number;
  #lastId = 0;
  connectionsReceived = 0;
  connectionsRefused = 0;
  bytesReceived = 0;
  bytesSent = 0;
  errorReplies = 0;
  /** The node's count of expired keys at the last CONFIG RESETSTAT. */
  expiredKeysAtReset = 0;
  /** The highest `used_memory` that INFO has reported. */
  usedMemoryPeak = 0;
  readonly rates = new TrafficRates();
  /** Bytes of replies that wait to be read. */
  readonly output: ByteGauge;
  /** Bytes of commands that are unanswered, queued by MULTI, or incomplete. */
  readonly requests: ByteGauge;
  /** The limits on one request of an authenticated client. */
  readonly requestLimits: RequestLimits;
  readonly admission = new Admission();
  /** Writes of large values that are running or wait for their turn. */
  readonly large: LargeRequests;
  readonly warnings = new LimitedWarnings();
  /** AUTH and HELLO with a wrong name or password. */
  authFailures = 0;
  readonly logins = new LoginLimit();
  readonly denials: DenialLog;
  /** The sessions that have sent MONITOR. */
  readonly monitors = new Set<Session>();
  /** What CONFIG SET has set at this node. */
  readonly settings: LiveSettings;
  /** The encoding thresholds that CONFIG SET has changed, by their current names. */
  readonly encodingThresholds = new Map<string, bigint>();
  readonly slowLog: SlowLog;
  readonly commandStats: CommandStats;
  /** Error replies by their first word, for INFO errorstats. */
  readonly errorCounts = new Map<string, number>();
  readonly pause = new ClientPause();
  /** The positions of clients' scans. */
  readonly scans = new ScanMemory();

  /**
   * The waiting replies and the requests of all clients each have a share of the memory. Above that share, the
   * connections that hold most are not read. The memory account keeps large requests and replies below the second
   * bound, so only idle or very many clients reach it.
   */
  constructor(
    most = CONNECTIONS_MAX,
    maxMemoryBytes = MAX_MEMORY_BYTES,
    settings = liveSettings(),
    { denials, commandStats } = { denials: new DenialLog(), commandStats: new CommandStats() },
  ) {
    this.commandStats = commandStats;
    this.denials = denials;
    this.most = most;
    this.settings = settings;
    this.slowLog = new SlowLog(settings);
    const { accountBytes, replyBytes, requestBytes, largeRequestBytes, oneRequestBytes } = memoryPlan({
      ...DEFAULTS,
      maxMemoryBytes,
    });
    this.requestLimits = { ...REQUEST_LIMITS, memoryBytesMax: oneRequestBytes };
    this.large = new LargeRequests(largeRequestBytes);
    this.output = new ByteGauge({ pauseBytes: replyBytes, bytesMax: replyBytes * 2 });
    this.requests = new ByteGauge({
      pauseBytes: requestBytes,
      bytesMax: Math.max(requestBytes * 4, accountBytes + REQUEST_BYTES_MAX),
    });
  }

  get commandsProcessed(): number {
    return this.commandStats.calls;
  }

  nextId(): number {
    return ++this.#lastId;
  }

  add(session: Session): void {
    this.connectionsReceived++;
    this.#sessions.set(session.id, session);
  }

  remove(session: Session): void {
    this.#sessions.delete(session.id);
    this.monitors.delete(session);
  }

  get size(): number {
    return this.#sessions.size;
  }

  sessions(): Iterable<Session> {
    return this.#sessions.values();
  }

  /** An error reply; `text` begins with its prefix. */
  countError(text: string): void {
    this.errorReplies++;
    const word = text.split(' ', 1)[0] as string;
    const count = this.errorCounts.get(word) ?? 0;
    if (count > 0 || this.errorCounts.size < ERROR_WORDS_MAX) this.errorCounts.set(word, count + 1);
  }

  /** CONFIG RESETSTAT. */
  resetCounters(): void {
    this.connectionsReceived = 0;
    this.connectionsRefused = 0;
    this.bytesReceived = 0;
    this.bytesSent = 0;
    this.errorReplies = 0;
    this.rates.reset();
    this.commandStats.clear();
    this.errorCounts.clear();
    this.denials.byReason.clear();
  }

  get(id: number): Session | undefined {
    return this.#sessions.get(id);
  }
}

/** The memory for scan positions: about 20,000 of them. */
const REMEMBERED_BYTES_MAX = 4 * 1024 * 1024;

/** The addresses of the last SCAN cursors that this node has given. */
class ScanMemory {
  readonly #places = new SizedCache<string>({ bytesMax: REMEMBERED_BYTES_MAX });

  remember(cursor: string, after: Uint8Array): void {
    this.#places.set(cursor, Buffer.from(after).toString('latin1'), after.length);
  }

  find(cursor: string): Uint8Array | undefined {
    const address = this.#places.get(cursor);
    return address === undefined ? undefined : Buffer.from(address, 'latin1');
  }
}
