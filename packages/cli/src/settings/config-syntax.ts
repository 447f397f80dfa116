/**
 * Parses the config file: JSON with comments and trailing commas, or lines as in redis.conf. The file may hold a password,
 * so an error gives the position, never the content. The only file that imports jsonc-parser.
 */
import { getNodeValue, type ParseError, parseTree, printParseErrorCode } from 'jsonc-parser';
import { bytesOf } from '../byte-text.ts';
import { CliError } from '../errors.ts';

export interface ConfigFile {
  readonly path: string;
  readonly content: unknown;
  /** The lines that count, if the file is written like redis.conf. */
  readonly lines?: readonly ConfigLine[];
}

export interface ConfigLine {
  readonly name: string;
  /** A value of several words is an array. */
  readonly value: string | readonly string[];
  readonly number: number;
}

const PROBLEMS: Readonly<Record<ReturnType<typeof printParseErrorCode>, string>> = {
  InvalidSymbol: 'unexpected text; names and strings need straight double quotes, and comments begin with //',
  InvalidNumberFormat: 'invalid number',
  PropertyNameExpected: 'expected a name in double quotes',
  ValueExpected: 'expected a value',
  ColonExpected: 'expected a colon',
  CommaExpected: 'expected a comma',
  CloseBraceExpected: 'expected }',
  CloseBracketExpected: 'expected ]',
  EndOfFileExpected: 'expected the end of the file',
  InvalidCommentToken: 'invalid comment',
  UnexpectedEndOfComment: 'the comment has no end',
  UnexpectedEndOfString: 'the string has no closing quote',
  UnexpectedEndOfNumber: 'the number is incomplete',
  InvalidUnicode: 'the string has an invalid \\u escape; write a backslash as \\\\',
  InvalidEscapeCharacter: 'the string has an invalid escape; write a backslash as \\\\',
  InvalidCharacter: 'the string has a control character',
  '<unknown ParseErrorCode>': 'syntax error',
};

/** Formats that people try instead, by their first line that is not a comment. */
const OTHER_FORMATS: readonly (readonly [firstLine: RegExp, name: string])[] = [
  [/^(?:---|[\w-]+:(?:\s|$))/, 'YAML'],
  [/^(?:\[[\w.-]+\]$|(?:export )?[\w-]+\s*=)/, 'TOML, INI or a list of variables'],
];
const REDIS_LINE = /^[a-z][\w-]*\s+\S/i;
const REDIS_WORD = /(?:"((?:[^"\\]|\\.)*)"|'((?:\\'|[^'])*)'|([^\s"']+))(?:\s+|$)/gy;
const REDIS_ESCAPES: Readonly<Record<string, string>> = {
  n: '\n',
  r: '\r',
  t: '\t',
  b: '\b',
  a: '\x07',
  '\\': '\\x5c',
};

/** Each line with one of these names adds something. For other names, the last line wins. */
const REPEATABLE = ['loadmodule', 'user'];

const EXAMPLE = '{ "port": 7379, "data": "./data" }';

/** Throws CliError CLI_BAD_CONFIG. */
export function parseConfig(text: string, path: string): ConfigFile {
  if (text.trim() === '') throw new CliError('CLI_BAD_CONFIG', `${path} is empty; it must be JSON such as ${EXAMPLE}`);
  const errors: ParseError[] = [];
  const tree = parseTree(text, errors, { allowTrailingComma: true });
  const [first] = errors;
  if (first === undefined) return { path, content: tree && getNodeValue(tree) };
  const firstLine = /^[ \t]*([^\s#;].*)/m.exec(text)?.[1]?.trimEnd() ?? '';
  const format = OTHER_FORMATS.find(([pattern]) => pattern.test(firstLine))?.[1];
  if (format !== undefined) {
    const advice = `kvd reads JSON such as ${EXAMPLE}, and "kvd start --help" lists the settings`;
    throw new CliError('CLI_BAD_CONFIG', `${path} looks like ${format}; ${advice}`);
  }
  if (REDIS_LINE.test(firstLine)) return parseRedisLines(text, path);
  const lines = text.slice(0, first.offset).split(/\r\n|\r|\n/);
  const place = `line ${lines.length}, column ${(lines.at(-1)?.length ?? 0) + 1}`;
  const problem = PROBLEMS[printParseErrorCode(first.error)];
  throw new CliError('CLI_BAD_CONFIG', `${path} is not valid JSON at ${place}: ${problem}`);
}

function parseRedisLines(text: string, path: string): ConfigFile {
  const byName = new Map<string | number, ConfigLine>();
  for (const [i, written] of text.split(/\r\n|\r|\n/).entries()) {
    const line = written.trim();
    if (line === '' || line.startsWith('#')) continue;
    const [first = '', ...words] = Array.from(line.matchAll(REDIS_WORD), unquoted);
    if (words.length === 0 || line.replace(REDIS_WORD, '') !== '')
      throw new CliError('CLI_BAD_CONFIG', `line ${i + 1} of ${path} must be a name and a value, with balanced quotes`);
    const name = first.toLowerCase();
    const value = words.length === 1 ? (words[0] as string) : words;
    byName.set(REPEATABLE.includes(name) ? i : name, { name, value, number: i + 1 });
  }
  const lines = [...byName.values()];
  return { path, content: Object.fromEntries(lines.map(({ name, value }) => [name, value])), lines };
}

function unquoted([, double, single, bare = '']: RegExpMatchArray): string {
  if (double === undefined) return single?.replaceAll("\\'", "'") ?? bare;
  return bytesOf(
    double.replace(/\\(?!x[\da-fA-F]{2})(.)/g, (_, letter: string) => REDIS_ESCAPES[letter] ?? letter),
  ).toString();
}
