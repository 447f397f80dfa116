/** Groups key names into one level of a tree. */
const SEPARATOR = ':';
const ORDER = new Intl.Collator('en', { numeric: true });

export interface Branch {
  /** A folder's prefix, or a key's name. */
  readonly path: string;
  /** The two or more keys of a folder. Undefined for a key. */
  readonly keys?: readonly string[];
}

/** The folders and then the keys directly below a prefix, which all names have. */
export function branchesOf(names: readonly string[], prefix: string): readonly Branch[] {
  const groups = Map.groupBy(names, (name) => name.slice(0, name.indexOf(SEPARATOR, prefix.length) + 1));
  const branches = [...groups].flatMap(([path, keys]): Branch[] =>
    path === '' || keys.length === 1 ? keys.map((key) => ({ path: key })) : [{ path: commonPath(keys), keys }],
  );
  return branches.sort((a, b) => Number(!a.keys) - Number(!b.keys) || ORDER.compare(a.path, b.path));
}

/** A folder that holds only another folder is joined with it. */
function commonPath([first = '', ...others]: readonly string[]): string {
  let length = 0;
  while (length < first.length && others.every((name) => name[length] === first[length])) length++;
  return first.slice(0, first.lastIndexOf(SEPARATOR, length - 1) + 1);
}

/** The pattern for all keys with the prefix. `\xNN` stands for one byte. */
export function patternOf(prefix: string): string {
  return `${prefix.replace(/\\x5c|\\(?!x[\da-f]{2})|[*?[]/g, (special) => (special[0] === '\\' ? '\\x5c\\x5c' : `\\${special}`))}*`;
}
