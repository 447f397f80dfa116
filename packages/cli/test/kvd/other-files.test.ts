/** `kvd dev`, the autoscaler and `kvd certs` remove and replace only the files that they have made. */
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, relative } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { createProgram } from '../../src/command-line.ts';
import { addCertsCommand } from '../../src/kvd/certs.ts';
import { knownNodes, noteNodes, putAside } from '../../src/kvd/growth.ts';
import { FakeTerminal } from '../fake-terminal.ts';

const NODE_FILES = ['FORMAT', 'engine/CURRENT', 'engine/trash/000004.sst', 'core-2/consistent/1/a/000003.log'];
let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'kvd-other-files-'));
});
afterEach(() => rmSync(folder, { recursive: true }));

function write(directory: string, names: readonly string[]): void {
  for (const path of names.map((name) => join(folder, directory, name))) {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, 'mine');
  }
}

function filesIn(directory: string): readonly string[] {
  const entries = readdirSync(join(folder, directory), { recursive: true, withFileTypes: true });
  const paths = entries.filter((each) => each.isFile()).map(({ parentPath, name }) => join(parentPath, name));
  return paths.map((path) => relative(join(folder, directory), path)).sort();
}

function leave(files: readonly string[] = NODE_FILES): void {
  write('node-4', files);
  putAside(join(folder, 'node-4'));
}

function certs(...hosts: string[]): Promise<unknown> {
  const program = createProgram({ name: 'kvd', description: '', version: '' }, new FakeTerminal());
  addCertsCommand(program, new FakeTerminal());
  return program.parseAsync(['certs', folder, ...hosts], { from: 'user' });
}

test("a node that leaves again and again takes the space of one, beside the user's copy", () => {
  write('node-4.left', NODE_FILES);
  for (let round = 0; round < 3; round++) leave();
  expect(readdirSync(folder)).toEqual(['node-4.left', 'node-4.left-2']);
  expect(filesIn('node-4.left')).toEqual(NODE_FILES.toSorted());
});

test('other files in the directory of a node that has left stay', () => {
  const others = ['consistent/1/set-aside-a/000003.log', 'copy/CURRENT', 'engine/notes.txt'];
  leave([...NODE_FILES, ...others]);
  leave();
  expect(filesIn('node-4.left')).toEqual(others);
});

test("another program's cluster.json is refused", () => {
  noteNodes(folder, { madeWith: 3, members: [1, 3] });
  expect(knownNodes(folder)).toEqual({ madeWith: 3, members: [1, 3] });
  writeFileSync(join(folder, 'cluster.json'), '{"members":["ada"]}');
  expect(() => knownNodes(folder)).toThrow('was not written by kvd');
});

test.each(['ca.key', 'db1.key'])('kvd certs keeps a %s that it has not made', async (name) => {
  write('.', [name]);
  await expect(certs('db1')).rejects.toThrow('no certificates can be made');
  expect([filesIn('.'), readFileSync(join(folder, name), 'utf8')]).toEqual([[name], 'mine']);
});

test('kvd certs renews its own certificates, and not those of another authority', async () => {
  write('.', ['db1.key.tmp']);
  for (let run = 0; run < 2; run++) await certs('db1');
  expect(filesIn('.')).toEqual(['ca.crt', 'ca.key', 'db1.crt', 'db1.key', 'db1.key.tmp']);
  for (const name of ['ca.crt', 'ca.key']) rmSync(join(folder, name));
  await certs('db2');
  await expect(certs('db1')).rejects.toThrow('is not from the authority');
});
