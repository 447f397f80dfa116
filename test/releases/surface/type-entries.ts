/**
 * Lists the exports of a checkout's packages with their types, one fact per line:
 *
 *   export @kvd/lsm Engine#get(1).snapshot: Snapshot
 *
 * `.name` is a property, `#name` an instance member, `(0)` a parameter, `()` the result, `[]` an element and `<0>` a type
 * argument. `takes 2` is a valid number of arguments, and `requires` lists the required properties of an object that the
 * user provides. Each member of a union has its own line, so a compatible change only adds lines. A type that is not exported
 * is described where it is used, so its name may change.
 */
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type ConstructorDeclaration, type ParameterDeclaration, SyntaxKind } from 'typescript/ast';
import {
  API,
  type Checker,
  type Project,
  type Signature,
  SignatureKind,
  SymbolFlags,
  type Type,
  TypeFlags,
  type Symbol as TypeSymbol,
} from 'typescript/sync';

interface EntryPoint {
  readonly specifier: string;
  readonly file: string;
}

interface Manifest {
  readonly name: string;
  readonly exports?: Readonly<Record<string, { readonly source: string }>>;
}

interface Export {
  readonly path: string;
  readonly name: string;
  readonly symbol: TypeSymbol;
}

/** Properties that tell the members of a union apart. */
const TAGS = ['kind', 'type', 'status'];
/** Exported types whose values come from the user's program. */
const PROVIDED =
  /^export \S+ (?:[A-Z]\w*(?:Options|Config|Dependencies|Effects|Request|Store)|Runtime|File|FileSystem|Timers|Random|MergeOperator|CompactionFilter|Terminal)\b(?<!ResolvedOptions)/;
/** How many types that are not exported are followed, one inside the other. */
const DEPTH_MAX = 4;

export function typeEntries(checkout: string): string[] {
  const entryPoints = entryPointsOf(checkout);
  const folder = mkdtempSync(join(tmpdir(), 'kvd-surface-'));
  const config = join(folder, 'tsconfig.json');
  const compilerOptions = { noEmit: true, typeRoots: [join(checkout, 'node_modules/@types')] };
  const files = entryPoints.map(({ file }) => file);
  writeFileSync(config, JSON.stringify({ extends: join(checkout, 'tsconfig.base.json'), compilerOptions, files }));
  const api = new API({ cwd: folder });
  try {
    const project = api.createSnapshot({ openProjects: [config] }).getConfiguredProject(config) as Project;
    const exports = entryPoints.flatMap((entryPoint) => exportsOf(project, entryPoint));
    return new TypeWalk(project, exports).entries();
  } finally {
    api.close();
    rmSync(folder, { recursive: true });
  }
}

function entryPointsOf(checkout: string): EntryPoint[] {
  return readdirSync(join(checkout, 'packages')).flatMap((folder) => {
    const directory = join(checkout, 'packages', folder);
    const { name, exports = {} } = JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8')) as Manifest;
    return Object.entries(exports)
      .filter(([path]) => !path.startsWith('./internal') && name !== '@kvd/redis')
      .map(([path, { source = 'src/index.ts' }]) => ({
        specifier: `${name}${path.slice(1)}`,
        file: join(directory, source),
      }));
  });
}

function exportsOf({ program, checker }: Project, { specifier, file }: EntryPoint): Export[] {
  const source = program.getSourceFile(file);
  const module = source && checker.getSymbolAtLocation(source);
  if (module === undefined) throw new Error(`${file} is not a module`);
  return checker.getExportsOfModule(module).map((symbol) => ({
    path: `export ${specifier} ${symbol.name}`,
    name: symbol.name,
    symbol: symbol.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol,
  }));
}

class TypeWalk {
  readonly #project: Project;
  readonly #checker: Checker;
  readonly #exports: readonly Export[];
  /** The exported names of object types, by type id. */
  readonly #names = new Map<number, string>();
  /** The ids of the types that are being described. */
  readonly #stack: number[] = [];
  readonly #lines = new Set<string>();

  constructor(project: Project, exports: readonly Export[]) {
    this.#project = project;
    this.#checker = project.checker;
    this.#exports = exports;
    for (const { name, symbol } of exports) {
      const type = symbol.flags & SymbolFlags.Type ? this.#checker.getDeclaredTypeOfSymbol(symbol) : undefined;
      if (type?.isObjectType() || type?.isIntersectionType()) this.#names.set(type.id, name);
    }
  }

  entries(): string[] {
    for (const { path, symbol } of this.#exports) {
      const isClass = (symbol.flags & SymbolFlags.Class) !== 0;
      if (symbol.flags & SymbolFlags.Type) {
        this.#lines.add(`${path} is a type`);
        this.#describe(isClass ? `${path}#` : path, this.#checker.getDeclaredTypeOfSymbol(symbol), true);
      }
      if (symbol.flags & SymbolFlags.Value) {
        this.#lines.add(`${path} is a value`);
        this.#describe(path, this.#checker.getTypeOfSymbol(symbol));
      }
    }
    return [...this.#lines].map((line) => line.replace('#.', '#'));
  }

  #describe(path: string, type: Type | undefined, isDeclaration = false): void {
    if (type === undefined) return;
    const name = isDeclaration ? undefined : this.#names.get(type.id);
    if (name !== undefined) this.#lines.add(`${path}: ${name}`);
    else if (type.isUnionType()) for (const each of type.getTypes()) this.#describe(this.#variant(path, each), each);
    else if (!type.isObjectType() && !type.isIntersectionType()) this.#lines.add(`${path}: ${this.#nameOf(type)}`);
    else if (this.#checker.isArrayType(type) || this.#checker.isTupleType(type)) this.#elements(path, type);
    else if (!this.#foreign(path, type)) this.#members(path, type);
  }

  #nameOf(type: Type): string {
    return type.flags & TypeFlags.BooleanLiteral ? 'boolean' : this.#checker.typeToString(type);
  }

  #variant(path: string, type: Type): string {
    if (!type.isObjectType() || this.#names.has(type.id)) return path;
    for (const tag of TAGS) {
      const property = this.#checker.getPropertyOfType(type, tag);
      const value = property && this.#checker.getTypeOfSymbol(property);
      if (value?.isStringLiteralType()) return `${path}{${value.value}}`;
    }
    return path;
  }

  #elements(path: string, type: Type): void {
    const isTuple = !this.#checker.isArrayType(type);
    const elements = type.isTypeReference() ? this.#checker.getTypeArguments(type) : [];
    for (const [i, element] of elements.entries()) this.#describe(`${path}[${isTuple ? i : ''}]`, element);
  }

  /** Describes a type of the language or of a library by its name. Returns false for other types. */
  #foreign(path: string, type: Type): boolean {
    const symbol = type.getSymbol();
    if (symbol === undefined || symbol.name.startsWith('__') || !isForeign(symbol)) return false;
    this.#lines.add(`${path}: ${symbol.name}`);
    if (!type.isTypeReference() || /Buffer|Array$/.test(symbol.name)) return true;
    const count = type.getTarget().isClassOrInterface() ? 2 : 0;
    for (const [i, each] of this.#checker.getTypeArguments(type).slice(0, count).entries()) {
      if (each.id !== type.id) this.#describe(`${path}<${i}>`, each);
    }
    return true;
  }

  #members(path: string, type: Type): void {
    const properties = this.#checker.getPropertiesOfType(type);
    const calls = this.#checker.getSignaturesOfType(type, SignatureKind.Call);
    // Users can neither create nor name an instance of a class that is not exported.
    const isHidden = this.#stack.length > 0 && hasPrivateMembers(properties);
    if (isHidden || this.#stack.includes(type.id) || this.#stack.length > DEPTH_MAX) {
      this.#lines.add(`${path}: ${calls.length > 0 ? 'function' : 'object'}`);
      return;
    }
    this.#stack.push(type.id);
    for (const call of calls) this.#signature(path, call);
    for (const call of this.#checker.getSignaturesOfType(type, SignatureKind.Construct)) {
      if (!this.#isPrivate(call)) this.#signature(`${path}.new`, call);
    }
    for (const { valueType } of this.#checker.getIndexInfosOfType(type)) this.#describe(`${path}.*`, valueType);
    for (const property of properties) {
      if (property.name.includes('#') || property.name === 'prototype' || isForeign(property)) continue;
      // Only abstract-level calls the methods whose names begin with one underscore.
      if (/^_[a-z]/.test(property.name)) continue;
      const name = property.name.replace(/^__@(\w+).*/, '@$1');
      this.#describe(`${path}.${name}`, this.#checker.getTypeOfSymbol(property));
    }
    const required = properties.filter(({ flags }) => !(flags & SymbolFlags.Optional)).map(({ name }) => name);
    // A new required property breaks the programs that provide such an object.
    if (calls.length === 0 && !hasPrivateMembers(properties) && isProvided(path))
      this.#lines.add(`${path} requires {${required.sort().join(' ')}}`);
    this.#stack.pop();
  }

  #signature(path: string, signature: Signature): void {
    const symbols = signature.getParameters();
    const parameters = this.#checker.getTypeOfSymbol(symbols);
    for (const [i, type] of parameters.entries()) this.#describe(`${path}(${i})`, type);
    // A new required parameter removes one of these lines. A callback may get more arguments than before.
    for (let count = parameters.length; count >= 0 && !isProvided(path); count--) {
      this.#lines.add(`${path} takes ${count}`);
      if (!this.#isOptional(symbols[count - 1])) break;
    }
    this.#describe(`${path}()`, this.#checker.getReturnTypeOfSignature(signature));
  }

  #isOptional(parameter: TypeSymbol | undefined): boolean {
    const declaration = parameter?.valueDeclaration?.resolve(this.#project) as ParameterDeclaration | undefined;
    return (declaration?.questionToken ?? declaration?.initializer ?? declaration?.dotDotDotToken) !== undefined;
  }

  #isPrivate(signature: Signature): boolean {
    const declaration = signature.declaration?.resolve(this.#project) as ConstructorDeclaration | undefined;
    return declaration?.modifiers?.some(({ kind }) => kind === SyntaxKind.PrivateKeyword) === true;
  }
}

function hasPrivateMembers(properties: readonly TypeSymbol[]): boolean {
  return properties.some(({ name }) => name.includes('#'));
}

function isProvided(path: string): boolean {
  return PROVIDED.test(path) !== isParameter(path);
}

function isForeign({ declarations }: TypeSymbol): boolean {
  return declarations.length > 0 && declarations.every(({ path }) => !/\/packages\/[^/]+\/src\//.test(path));
}

/** Whether the path leads to something that the caller provides. The parameters of a callback are provided by kvd. */
function isParameter(path: string): boolean {
  return (path.match(/\(\d+\)/g)?.length ?? 0) % 2 === 1;
}
