import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { inTemporary, keyOf } from './databases.ts';
import { Engine } from '@kvd/node/engine';

const PROGRAM = fileURLToPath(new URL('../../../src/bin/kvd.ts', import.meta.url));

test('kvd db dump does not exit before a slow reader has all its output', () =>
  inTemporary(async (directory) => {
    const engine = await Engine.open(directory);
    for (let i = 0; i < 150; i++) await engine.put(keyOf(i), Buffer.alloc(10_000, 'v'));
    await engine.close();
    const child = spawn(process.execPath, ['--conditions=source', PROGRAM, 'db', 'dump', directory]);
    await once(child.stdout, 'readable');
    await sleep(100);
    expect((await text(child.stdout)).trimEnd().split('\n')).toHaveLength(150);
  }));
