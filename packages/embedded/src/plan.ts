/** Checks the options and arguments that a program gives. Each function throws EMBEDDED_BAD_OPTION. */
import { resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { inspect } from 'node:util';
import type { OpenOptions } from './api.ts';
import { EmbeddedError } from './errors.ts';
import { DATABASES, type Plan } from './messages.ts';

const NAMES = ['directory', 'port', 'password', 'nodes', 'alwaysWritable', 'maxDataBytes', 'settings', 'log'];
const NODES_MAX = 9;
const PORT_MAX = 65_535;
const MEBIBYTE = 1024 * 1024;
const DATA_BYTES = { least: 32 * MEBIBYTE, usual: 1024 * MEBIBYTE };

export function planOf(options: OpenOptions): Plan {
  if (!isObject(options)) refuse('the options', options, "an object, such as { directory: './data' }");
  const unknown = Object.keys(options).find((name) => !NAMES.includes(name));
  if (unknown !== undefined)
    throw new EmbeddedError('EMBEDDED_BAD_OPTION', `there is no option ${inspect(unknown)}; use ${NAMES.join(', ')}`);
  const { directory, port = 0, password, nodes = 1, alwaysWritable, maxDataBytes, settings = {}, log } = options;
  checkWhole('nodes', nodes, 1, NODES_MAX);
  // A port often comes from an environment variable.
  const portNumber = typeof port === 'string' && /^\d+$/.test(port) ? Number(port) : port;
  checkWhole('port', portNumber, 0, PORT_MAX + 1 - nodes);
  if (password !== undefined && password !== false && (typeof password !== 'string' || password === ''))
    throw new EmbeddedError('EMBEDDED_BAD_OPTION', 'password must be a string that is not empty, or false for none');
  if (alwaysWritable !== undefined && !Array.isArray(alwaysWritable))
    refuse('alwaysWritable', alwaysWritable, 'a list of databases, such as [0]');
  for (const database of alwaysWritable ?? []) checkWhole('a database in alwaysWritable', database, 0, DATABASES - 1);
  if (maxDataBytes !== undefined) {
    checkWhole('maxDataBytes', maxDataBytes, DATA_BYTES.least);
    if (directory !== undefined) refuse('maxDataBytes', maxDataBytes, 'left out if a directory is given');
  }
  if (!isObject(settings) || Object.values(settings).some((value) => typeof value === 'function'))
    refuse('settings', settings, 'an object with strings and numbers, such as { maxValueBytes: 16_777_216 }');
  if (log !== undefined && typeof log !== 'function') refuse('log', log, 'a function, such as console.error');
  return {
    directory: directory === undefined ? undefined : pathOf(directory),
    port: portNumber,
    password: password === false ? '' : password,
    nodes,
    alwaysWritable,
    maxDataBytes: maxDataBytes ?? DATA_BYTES.usual,
    settings: { ...settings },
    isLogging: log !== undefined,
  };
}

export function checkWhole(name: string, value: unknown, least: number, most = Number.MAX_SAFE_INTEGER): void {
  if (Number.isInteger(value) && least <= (value as number) && (value as number) <= most) return;
  const range =
    most === Number.MAX_SAFE_INTEGER && !((value as number) > most)
      ? `of at least ${least}`
      : `from ${least} to ${most}`;
  refuse(name, value, `a whole number ${range}`);
}

export function checkNode(node: unknown, nodes: number): void {
  checkWhole('the node, as an index in urls,', node, 0, nodes - 1);
}

export function checkGroups(groups: readonly (readonly number[])[], nodes: number): void {
  if (nodes === 1)
    throw new EmbeddedError('EMBEDDED_BAD_OPTION', 'a partition needs several nodes; open({ nodes: 3 })');
  const named = groups.flat();
  if (!groups.every(Array.isArray) || named.length === 0 || new Set(named).size < named.length)
    refuse('the partition', groups, 'lists of different nodes, as in partition([0], [1, 2])');
  for (const node of named) checkNode(node, nodes);
}

function pathOf(directory: string | URL): string {
  if (typeof directory === 'string' && directory !== '') return resolve(directory);
  if (isObject(directory) && (directory as URL).protocol === 'file:') return resolve(fileURLToPath(`${directory}`));
  return refuse('directory', directory, "a path such as './data', or left out to keep the data in memory");
}

function isObject(value: unknown): boolean {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function refuse(name: string, value: unknown, allowed: string): never {
  throw new EmbeddedError('EMBEDDED_BAD_OPTION', `${name} must be ${allowed}, not ${inspect(value)}`);
}
