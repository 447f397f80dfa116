import { describe, expect, it } from 'vitest';
import { FileRemover } from '../../src/file-system/file-remover.ts';
import { EMPTY_STATE } from '../../src/version/engine-state.ts';
import { VersionSet } from '../../src/version/version-set.ts';
import { newBench } from '../memory-disk.ts';

function newSet() {
  const { disk, timers } = newBench();
  const lock = { check: () => {}, release: () => Promise.resolve() };
  const dependencies = { fileSystem: disk, directory: '/db', lock, remover: new FileRemover(disk, '/db', undefined) };
  return { disk, timers, set: new VersionSet(EMPTY_STATE, { ...dependencies, onFileUnused: () => {} }) };
}

describe('a version set', () => {
  it('writes one edit after another, also those that come while it answers', () => {
    const { timers, set } = newSet();
    const seen: string[] = [];
    const note = (name: string) => (error?: Error) => void seen.push(`${name} ${error ?? set.state.lastSequence}`);
    set.apply({ lastSequence: 1 }, (error) => {
      note('first')(error);
      set.apply({ lastSequence: 3 }, note('third'));
    });
    set.apply({ lastSequence: 2 }, note('second'));
    expect(seen).toEqual([]);
    timers.drain();
    expect(seen).toEqual(['first 1', 'second 2', 'third 3']);
  });

  it('takes no edit after one that failed: nobody knows what the MANIFEST holds', () => {
    const { disk, timers, set } = newSet();
    const errors: (string | undefined)[] = [];
    const note = (error?: Error | null): void => void errors.push(error?.message);
    set.apply({ lastSequence: 1 }, note);
    timers.drain();
    disk.onCall = ({ operation }) => (operation === 'write' ? new Error('broken') : undefined);
    set.apply({ lastSequence: 2 }, note);
    set.apply({ lastSequence: 3 }, note);
    disk.onCall = undefined;
    set.apply({ lastSequence: 4 }, note);
    timers.drain();
    expect(errors).toEqual([undefined, 'broken', 'broken', 'broken']);
    expect(set.state.lastSequence).toBe(1);
  });
});
