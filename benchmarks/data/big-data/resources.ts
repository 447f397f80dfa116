/** What a server takes of the disk, the memory and the page cache. Linux only. */
import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Service } from '../../shared/processes.ts';

const QUIET_MS = 2000;
const QUIET_BYTES = 2 ** 20;
/** A compaction writes nothing while its outputs are verified, so the processor must be nearly idle too. */
const QUIET_PROCESSOR_US = 500_000;

/** Logs included, in whole pages. */
export function writtenBytes(service: Service): number {
  return fieldOfEach(service, 'io', 'write_bytes').reduce((sum, bytes) => sum + bytes, 0);
}

/** The peak resident size of its largest process. */
export function peakMiB(service: Service): number {
  return Math.max(...fieldOfEach(service, 'status', 'VmHWM')) / 1024;
}

export function storedBytes(directory: string): number {
  return filesOf(directory).reduce((sum, file) => sum + (statSync(file, { throwIfNoEntry: false })?.size ?? 0), 0);
}

export async function whenCompacted(service: Service): Promise<void> {
  for (;;) {
    const [bytes, us] = [writtenBytes(service), service.processorUs()];
    await sleep(QUIET_MS);
    if (writtenBytes(service) - bytes < QUIET_BYTES && service.processorUs() - us < QUIET_PROCESSOR_US) return;
  }
}

/** Drops the files from the page cache with GNU dd, which needs no privileges. */
export function evict(directory: string): void {
  const drop = (file: string): boolean => spawnSync('dd', [`if=${file}`, 'iflag=nocache', 'count=0']).status === 0;
  // Single files may have been deleted meanwhile.
  if (filesOf(directory).filter(drop).length === 0) throw new Error('evicting the page cache needs GNU dd');
}

function filesOf(directory: string): string[] {
  const entries = readdirSync(directory, { recursive: true, withFileTypes: true });
  return entries.filter((entry) => entry.isFile()).map(({ parentPath, name }) => join(parentPath, name));
}

function fieldOfEach(service: Service, file: string, name: string): number[] {
  const pattern = new RegExp(`^${name}:\\s+(\\d+)`, 'm');
  return service.pids().map((pid) => Number(pattern.exec(readFileSync(`/proc/${pid}/${file}`, 'latin1'))?.[1]));
}
