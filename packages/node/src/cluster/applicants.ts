/**
 * Nodes that ask to join the cluster (`kvd start --join`). Each announces itself to every member, repeatedly, until it
 * is a member.
 */
import { isDatacenterName, isZoneName, type Member } from '@kvd/ring';
import type { Clock } from '../runtime/runtime.ts';

/** An applicant that has not asked for this long counts as gone. */
const FORGOTTEN_MS = 10_000;
const APPLICANTS_MAX = 1000;

/** Like a ring member, but without a member number yet. It names its directory, so it can vote from the start. */
export type Applicant = Omit<Member, 'number' | 'isLost'>;

const NAME = /^[A-Za-z0-9._-]{1,32}$/;
const HOST = /^\S{1,255}$/;

export interface Application {
  readonly applicant: Applicant;
  /** If a member has the same name and another address, the applicant claims to be that member. */
  readonly hasMoved: boolean;
  /** The applicant was started as one of the members. If it is not one, it does not wait to join. */
  readonly isMember: boolean;
}

/**
 * Parses a client's text; undefined if it is not an application. Out-of-range numbers are refused later, when the
 * applicant is to become a member.
 */
export function parseApplication(text: string): Application | undefined {
  let given: unknown;
  try {
    given = JSON.parse(text);
  } catch {
    return undefined;
  }
  const {
    id,
    host,
    port,
    peerPort,
    weight,
    datacenter,
    zone,
    directory,
    hasMoved = false,
    isMember = false,
  } = Object(given) as Readonly<Record<string, unknown>>;
  if (typeof id !== 'string' || !NAME.test(id) || typeof host !== 'string' || !HOST.test(host)) return undefined;
  if (typeof port !== 'number' || typeof peerPort !== 'number') return undefined;
  if (typeof weight !== 'number' || typeof directory !== 'number' || typeof hasMoved !== 'boolean') return undefined;
  if (typeof isMember !== 'boolean') return undefined;
  const isName = (name: unknown, isRight: (text: string) => boolean): name is string | undefined =>
    name === undefined || (typeof name === 'string' && isRight(name));
  if (!isName(datacenter, isDatacenterName) || !isName(zone, isZoneName)) return undefined;
  const applicant = { id, host, port, peerPort, weight, directory, ...placeOf({ datacenter, zone }) };
  return { applicant, hasMoved, isMember };
}

type Place = Pick<Member, 'datacenter' | 'zone'>;

/** Leaves out the names that are absent or empty. */
export function placeOf({ datacenter, zone }: Record<keyof Place, string | undefined>): Place {
  return { ...(datacenter && { datacenter }), ...(zone && { zone }) };
}

export class Applicants {
  readonly #clock: Clock;
  readonly #known = new Map<string, { readonly applicant: Applicant; readonly atMs: number }>();

  /** Applicants that have stopped asking this node. One that this node has never heard may be asking other members. */
  readonly #gone = new Set<string>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  note(applicant: Applicant): void {
    if (this.#known.size >= APPLICANTS_MAX && !this.#known.has(applicant.id)) return;
    this.#gone.delete(applicant.id);
    this.#known.set(applicant.id, { applicant, atMs: this.#clock.monotonicMs() });
  }

  /** In order of their names. */
  list(): readonly Applicant[] {
    const oldest = this.#clock.monotonicMs() - FORGOTTEN_MS;
    for (const [id, { atMs }] of this.#known) {
      if (atMs >= oldest) continue;
      this.#known.delete(id);
      if (this.#gone.size < APPLICANTS_MAX) this.#gone.add(id);
    }
    return [...this.#known.values()].map(({ applicant }) => applicant).sort((a, b) => (a.id < b.id ? -1 : 1));
  }

  hasGone(id: string): boolean {
    return this.find(id) === undefined && this.#gone.has(id);
  }

  find(id: string): Applicant | undefined {
    return this.list().find((applicant) => applicant.id === id);
  }
}
