/**
 * Every node serves all keys, so a cluster is only as well protected as its weakest member. Each member publishes what it
 * requires of clients. A node that requires less than another member turns its clients away.
 */
import type { KeyspaceTable } from '@kvd/replication';
import type { Ring } from '@kvd/ring';
import type { Access } from '../settings/access.ts';
import type { NodeConfig } from '../settings/config.ts';
import { memberWords, OwnLine, type OwnLineDependencies } from './keyspaces/member-lines.ts';

/** The names are on disk and on the wire. */
const REQUIREMENTS = {
  password: { what: 'a password', setting: 'requirepass' },
  tls: { what: 'TLS', setting: 'tls-cert-file' },
  certificate: { what: 'a client certificate', setting: 'tls-clients mutual' },
} as const;

type Requirement = keyof typeof REQUIREMENTS;

export interface ProtectionDependencies extends OwnLineDependencies {
  readonly access: Pick<Access, 'needsPassword'>;
  readonly config: Pick<Required<NodeConfig>, 'id' | 'tlsCertFile' | 'tlsClients'>;
  readonly ring: () => Ring;
}

export class Protection {
  readonly #deps: ProtectionDependencies;
  readonly #line: OwnLine;
  /** For each requirement of other machines, one member that has it. */
  #required = new Map<string, string>();
  #readFrom: readonly [table?: KeyspaceTable, ring?: Ring] = [];

  constructor(dependencies: ProtectionDependencies) {
    this.#deps = dependencies;
    this.#line = new OwnLine(dependencies, 'protection', () => this.#own());
  }

  /** Call it at the start, and when the password has changed. */
  publish(): void {
    this.#line.correct();
  }

  /** Calls the listener at once if this node turns all clients away, and whenever a new table begins or ends that. */
  onChange(listener: () => void): void {
    let before: string | undefined;
    const check = (): void => {
      const refusal = this.refusalOf(false);
      if (refusal === before) return;
      before = refusal;
      listener();
    };
    this.#deps.registry.onChange(check);
    check();
  }

  /** The error for a client that this node may not serve. `isPlainText`: the client has connected without TLS. */
  refusalOf(isPlainText: boolean): string | undefined {
    const { id, tlsCertFile } = this.#deps.config;
    for (const [name, member] of this.#ofOthers()) {
      const requirement = REQUIREMENTS[name as Requirement];
      if (requirement === undefined || this.#own().includes(name as Requirement)) continue;
      if (name !== 'tls' || tlsCertFile === '')
        return `DENIED kvd: the member ${member} requires ${requirement.what} and ${id} does not, so ${id} serves no clients; start all members with the same ${requirement.setting}`;
      if (isPlainText)
        return `DENIED kvd: the member ${member} requires TLS, so all members do; connect with rediss://`;
    }
    return undefined;
  }

  #own(): readonly Requirement[] {
    const { access, config } = this.#deps;
    const own: Requirement[] = access.needsPassword ? ['password'] : [];
    if (config.tlsCertFile !== '' && config.tlsClients !== 'allow') own.push('tls');
    if (config.tlsClients === 'mutual') own.push('certificate');
    return own;
  }

  #ofOthers(): ReadonlyMap<string, string> {
    const [table, ring] = [this.#deps.registry.table, this.#deps.ring()];
    if (table === this.#readFrom[0] && ring === this.#readFrom[1]) return this.#required;
    const others = otherMachines(ring, this.#deps.config.id);
    this.#readFrom = [table, ring];
    this.#required = new Map();
    for (const [member, names] of memberWords(table, ring, 'protection'))
      if (others.includes(member)) for (const name of names) this.#required.set(name, member);
    return this.#required;
  }
}

/** The members that are not processes of this node. Those of one node share their settings. */
export function otherMachines(ring: Ring, self: string): readonly string[] {
  const own = [self, ...(ring.cores.get(self) ?? [])];
  return ring.members.map(({ id }) => id).filter((id) => !own.includes(id));
}
