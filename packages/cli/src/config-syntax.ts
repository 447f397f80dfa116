/**
 * Parses the config file: JSON with comments and trailing commas. The file may hold a password, so an error gives the
 * line and the column, never the content. The only file that imports jsonc-parser.
 */
import { getNodeValue, type ParseError, parseTree, printParseErrorCode } from 'jsonc-parser';
import { CliError } from './errors.ts';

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
  [/^[a-z][\w-]*\s+\S/i, 'a redis.conf'],
];

const EXAMPLE = '{ "port": 7379, "data": "./data" }';

/** Throws CliError CLI_BAD_CONFIG. */
export function parseConfig(text: string, path: string): unknown {
  if (text.trim() === '') throw new CliError('CLI_BAD_CONFIG', `${path} is empty; it must be JSON such as ${EXAMPLE}`);
  const errors: ParseError[] = [];
  const tree = parseTree(text, errors, { allowTrailingComma: true });
  const [first] = errors;
  if (first === undefined) return tree && getNodeValue(tree);
  const format = otherFormatOf(text);
  if (format !== undefined) {
    const advice = `kvd reads JSON such as ${EXAMPLE}, and "kvd start --help" lists the settings`;
    throw new CliError('CLI_BAD_CONFIG', `${path} looks like ${format}; ${advice}`);
  }
  const lines = text.slice(0, first.offset).split(/\r\n|\r|\n/);
  const place = `line ${lines.length}, column ${(lines.at(-1)?.length ?? 0) + 1}`;
  const problem = PROBLEMS[printParseErrorCode(first.error)];
  throw new CliError('CLI_BAD_CONFIG', `${path} is not valid JSON at ${place}: ${problem}`);
}

function otherFormatOf(text: string): string | undefined {
  const firstLine = /^[ \t]*([^\s#;].*)/m.exec(text)?.[1]?.trimEnd() ?? '';
  return OTHER_FORMATS.find(([pattern]) => pattern.test(firstLine))?.[1];
}
