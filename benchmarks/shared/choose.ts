/** The names that a flag lists with commas, in any case; all of them without the flag. Throws for an unknown one. */
export function choose<Name extends string>(all: readonly Name[], list = all.join()): Name[] {
  const names = list.toLowerCase().split(',');
  const unknown = names.find((name) => !all.some((each) => each.toLowerCase() === name));
  if (unknown !== undefined) throw new Error(`'${unknown}' is not one of ${all.join(', ')}`);
  return all.filter((each) => names.includes(each.toLowerCase()));
}
