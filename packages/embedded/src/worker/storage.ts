/** Where the files of a node are: in memory, or in a directory. */
import { type DiskSpace, NodeFileSystem, WorkerRunner } from '@kvd/lsm';
import { InlineRunner, MemoryFileSystem } from '@kvd/lsm/testing';
import type { Runtime } from '@kvd/node/internal/embedding';
import { EmbeddedError } from '../errors.ts';
import type { Plan } from '../messages.ts';

export type Storage = Pick<Runtime, 'fileSystem' | 'tasks' | 'openFilesMax'> & { readonly path: string };

const SLICE_MS = 2;

export function idOf(node: number): string {
  return `node-${node + 1}`;
}

/** Several nodes have a folder each, as with `kvd dev`. Throws EMBEDDED_BAD_DIRECTORY. */
export function storageOf(plan: Plan, node: number, { timers, clock }: Pick<Runtime, 'timers' | 'clock'>): Storage {
  const { directory, nodes, maxDataBytes } = plan;
  if (directory !== undefined) {
    const fileSystem = new NodeFileSystem();
    refuseOtherCount(fileSystem, directory, nodes);
    if (nodes > 1) makeFolder(fileSystem, `${directory}/${idOf(node)}`);
    const path = nodes === 1 ? directory : `${directory}/${idOf(node)}`;
    // Tools that trace the files of a deployment find the worker only by a literal URL.
    const tasks = new WorkerRunner({ workerUrl: new URL('./lsm-worker.js', import.meta.url) });
    return { path, fileSystem, tasks, openFilesMax: fileSystem.openFilesMax() };
  }
  // A sync completes within the turn that has asked for it, which saves each write a turn of the event loop.
  const fileSystem = new LimitedMemory(maxDataBytes, queueMicrotask);
  return {
    path: '/memory',
    fileSystem,
    tasks: new InlineRunner({ fileSystem, timers, slices: { ms: SLICE_MS, nowMs: () => clock.monotonicMs() } }),
  };
}

class LimitedMemory extends MemoryFileSystem {
  readonly whyFull: string;
  readonly #totalBytes: number;

  constructor(totalBytes: number, deferAsync: (completion: () => void) => void) {
    super({ deferAsync });
    this.#totalBytes = totalBytes;
    this.whyFull = `the data in memory is near maxDataBytes (${totalBytes}); delete keys, raise that option of open(), or give a directory`;
  }

  override space(): DiskSpace {
    return { totalBytes: this.#totalBytes, freeBytes: Math.max(0, this.#totalBytes - this.usedBytes) };
  }
}

/** All nodes get their folders before the first of them starts, so the folders show how many there are. */
function makeFolder(fileSystem: NodeFileSystem, path: string): void {
  try {
    fileSystem.mkdir(path);
  } catch {
    // The node meets the same error when it starts, and reports it.
  }
}

/** With another count, the nodes would start empty beside the data. */
function refuseOtherCount(fileSystem: NodeFileSystem, directory: string, nodes: number): void {
  const hasNode = (path: string): boolean => {
    try {
      return fileSystem.size(`${path}/engine/CURRENT`) !== undefined;
    } catch {
      // The node meets the same error when it starts, and reports it.
      return false;
    }
  };
  const hasFolder = (node: number): boolean => {
    try {
      return fileSystem.readdir(directory).includes(idOf(node));
    } catch {
      return false;
    }
  };
  let folders = 0;
  for (let node = 0; hasFolder(node); node++) if (hasNode(`${directory}/${idOf(node)}`)) folders = node + 1;
  // A kill during the first start may have left the last nodes with empty folders.
  if (nodes > 1 && folders <= nodes && hasFolder(nodes - 1) && !hasNode(directory)) return;
  const [stored, isFolder] = hasNode(directory) ? [1, false] : [folders, folders === 1];
  if (stored === 0 || (stored === nodes && !isFolder)) return;
  const advice = isFolder ? `open ${directory}/${idOf(0)}` : `open it with nodes: ${stored}`;
  const text = `${directory} has the data of ${stored === 1 ? 'one node' : `${stored} nodes`}; ${advice}, or give another directory`;
  throw new EmbeddedError('EMBEDDED_BAD_DIRECTORY', text);
}
