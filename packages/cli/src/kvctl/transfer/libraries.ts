/** Function libraries in imports and exports. They belong to no key and no database. */
import type { RdbLibrary } from '@kvd/node/rdb';
import { ErrorReply } from '../wire.ts';
import type { Command } from './channel.ts';
import type { ClusterClient } from './cluster-client.ts';

/** What an import does with a key or library that the cluster has. `compare` keeps it, and reports it if it differs. */
export type ExistingAction = 'compare' | 'keep' | 'replace';

export const LIST_LIBRARIES: Command = ['FUNCTION', 'LIST', 'WITHCODE'];

/** Reads a reply to LIST_LIBRARIES, in RESP2 or RESP3. */
export function librariesIn(reply: unknown): readonly RdbLibrary[] {
  return (reply as readonly object[]).map((library) => {
    const fields: readonly unknown[] = Array.isArray(library) ? library : Object.entries(library).flat();
    const field = (name: string) => fields.find((_, i) => i % 2 === 1 && String(fields[i - 1]) === name) as Buffer;
    return { name: String(field('library_name')), code: field('library_code') };
  });
}

/** The nodes of a Redis cluster each have a copy. If copies differ, the last one counts, and `extras` reports the others. */
export function distinctLibraries(all: readonly RdbLibrary[]): {
  readonly libraries: readonly RdbLibrary[];
  readonly extras: readonly string[];
} {
  const libraries = [...new Map(all.map((library) => [library.name, library])).values()];
  const others = all.filter((library) => !includes(libraries, library));
  return { libraries, extras: others.map(({ name }) => `several versions of the function library ${name}`) };
}

function includes(libraries: readonly RdbLibrary[], { name, code }: RdbLibrary): boolean {
  return libraries.some((each) => each.name === name && each.code.equals(code));
}

/** Resolves with the ErrorReply if the cluster refuses the command. */
function ask(client: ClusterClient, command: Command): Promise<unknown> {
  return client
    .run(0, (channel) => channel.send(command))
    .catch((error: unknown) => (error instanceof ErrorReply ? error : Promise.reject(error)));
}

/** The cluster's libraries, or why it does not list them. */
export async function listLibraries(client: ClusterClient): Promise<readonly RdbLibrary[] | string> {
  const reply = await ask(client, LIST_LIBRARIES);
  return reply instanceof ErrorReply ? reply.message : librariesIn(reply);
}

/** The methods resolve with the problems. */
export class LibraryImport {
  readonly #client: ClusterClient;
  readonly #existing: ExistingAction;
  readonly #copied = new Map<string, RdbLibrary>();

  constructor(client: ClusterClient, { existing }: { readonly existing: ExistingAction }) {
    this.#client = client;
    this.#existing = existing;
  }

  get count(): number {
    return this.#copied.size;
  }

  /** It first deletes what an earlier call copied and the source has changed, because a function may have moved to another library. */
  async copy(libraries: readonly RdbLibrary[]): Promise<readonly string[]> {
    const problems: string[] = [];
    for (const { name } of [...this.#copied.values()].filter((each) => !includes(libraries, each))) {
      const reply = await ask(this.#client, ['FUNCTION', 'DELETE', name]);
      if (!(reply instanceof ErrorReply) || reply.message === 'ERR Library not found') this.#copied.delete(name);
      else problems.push(`the old function library ${name} was not deleted: ${reply.message}`);
    }
    for (const { name, code } of libraries.filter((each) => !this.#copied.has(each.name))) {
      const option = this.#existing === 'replace' ? ['REPLACE'] : [];
      const reply = await ask(this.#client, ['FUNCTION', 'LOAD', ...option, code]);
      if (!(reply instanceof ErrorReply)) this.#copied.set(name, { name, code });
      else if (reply.message !== `ERR Library '${name}' already exists`)
        problems.push(`the function library ${name} was not imported: ${reply.message}`);
      else if (this.#existing === 'keep') continue;
      else if ((await this.compare([{ name, code }])).length === 0) this.#copied.set(name, { name, code });
      else
        problems.push(
          `kvd has the function library ${name} with other code, and it was kept; to import it, run FUNCTION DELETE ${name} first`,
        );
    }
    return problems;
  }

  async compare(libraries: readonly RdbLibrary[]): Promise<readonly string[]> {
    const stored = libraries.length === 0 ? [] : await listLibraries(this.#client);
    if (typeof stored === 'string') return [`the function libraries were not compared: ${stored}`];
    const different = libraries.filter((library) => !includes(stored, library));
    return different.map(({ name }) => `the function library ${name} is missing in kvd, or has other code`);
  }
}
