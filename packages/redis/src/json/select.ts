/** Evaluates a path on a document. */
import { Buffer } from 'node:buffer';
import { JsonNode } from './document.ts';
import type { Comparison, Filter, Operand, Segment, Selector } from './path-parser.ts';
import { Patterns } from './patterns.ts';

type Visit = (node: JsonNode) => void;

const STEPS = { selector: 12, test: 30, strings: 100 } as const;
const IS_IN_ORDER = {
  '<': (order: number) => order < 0,
  '<=': (order: number) => order <= 0,
  '>': (order: number) => order > 0,
  '>=': (order: number) => order >= 0,
} as const;

/** The values that the segments lead to, in the order of Redis. Throws Refused. */
export function select(root: JsonNode, segments: readonly Segment[]): JsonNode[] {
  return new Query(root).collect(segments);
}

/** A negative index counts from the end. As in Redis, one before the beginning means the first element. */
export function positionIn(array: JsonNode, index: number): number {
  return index < 0 ? Math.max(0, array.count() + index) : index;
}

class Query {
  readonly #root: JsonNode;
  /** The values of the operands that are the same for every element. */
  #constants: Map<Operand, readonly JsonNode[]> | undefined;
  #patterns: Patterns | undefined;

  constructor(root: JsonNode) {
    this.#root = root;
  }

  collect(segments: readonly Segment[]): JsonNode[] {
    const found: JsonNode[] = [];
    this.#follow(this.#root, segments, 0, (node) => {
      node.meter.countMatch();
      found.push(node);
    });
    return found;
  }

  #follow(node: JsonNode, segments: readonly Segment[], at: number, visit: Visit): void {
    const segment = segments[at];
    if (segment === undefined) return visit(node);
    const goOn: Visit = (child) => this.#follow(child, segments, at + 1, visit);
    const selectIn: Visit = (parent) => {
      for (const selector of segment.selectors) this.#apply(selector, parent, goOn);
    };
    if (segment.isDeep) node.forEachContainer(selectIn);
    else selectIn(node);
  }

  #apply(selector: Selector, parent: JsonNode, visit: Visit): void {
    parent.meter.spend(STEPS.selector);
    if (selector.kind === 'name') {
      const member = parent.member(selector.name);
      if (member !== undefined) visit(member);
    } else if (selector.kind === 'children') {
      for (let child = parent.first; child !== undefined; child = child.next)
        if (selector.filter === undefined || this.#holds(selector.filter, child)) visit(child);
    } else if (parent.kind === 'array') visitElements(selector, parent, visit);
  }

  #holds(filter: Filter, node: JsonNode): boolean {
    node.meter.spend(STEPS.test);
    switch (filter.kind) {
      case '&&':
        return filter.parts.every((part) => this.#holds(part, node));
      case '||':
        return filter.parts.some((part) => this.#holds(part, node));
      case '!':
        return !this.#holds(filter.part, node);
      case 'exists':
        return this.#some(filter.operand, node, () => true);
      case '!=':
        return !this.#holds({ ...filter, kind: '==' }, node);
      default: {
        const { kind, left, right } = filter;
        return this.#some(left, node, (a) => this.#some(right, node, (b) => this.#compare(kind, a, b)));
      }
    }
  }

  /** Whether any value of the operand passes the test. */
  #some(operand: Operand, node: JsonNode, passes: (value: JsonNode) => boolean): boolean {
    node.meter.spend(STEPS.selector);
    if (operand.kind !== '@') return this.#constant(operand).some(passes);
    let hasPassed = false;
    this.#follow(node, operand.segments, 0, (value) => void (hasPassed ||= passes(value)));
    return hasPassed;
  }

  #constant(operand: Operand): readonly JsonNode[] {
    this.#constants ??= new Map();
    let values = this.#constants.get(operand);
    if (values === undefined) {
      values =
        operand.kind === 'literal' ? [new JsonNode(operand.text, this.#root.meter)] : this.collect(operand.segments);
      this.#constants.set(operand, values);
    }
    return values;
  }

  #compare(comparison: Exclude<Comparison, '!='>, left: JsonNode, right: JsonNode): boolean {
    const { kind, meter } = left;
    meter.spend(STEPS.selector);
    if (kind !== right.kind) return false;
    if (comparison === '==') return kind === 'number' ? orderOf(left, right) === 0 : left.equals(right);
    if (comparison !== '=~') return IS_IN_ORDER[comparison](orderOf(left, right));
    return kind === 'string' && (this.#patterns ??= new Patterns(meter)).matches(right.string, left.string);
  }
}

function visitElements(selector: Extract<Selector, { kind: 'index' | 'slice' }>, array: JsonNode, visit: Visit): void {
  const from = positionIn(array, selector.kind === 'index' ? selector.index : selector.from);
  const [until, step] = selector.kind === 'index' ? [from + 1, 1] : [positionIn(array, selector.until), selector.step];
  for (
    let i = from, child = array.at(from);
    i < until && child !== undefined;
    child = ++i < until ? child.next : undefined
  )
    if ((i - from) % step === 0) visit(child);
}

/** The values must be of one kind. NaN for arrays and objects, which have no order. */
function orderOf(left: JsonNode, right: JsonNode): number {
  switch (left.kind) {
    case 'number': {
      const [a, b] = [left.number, right.number];
      return Number(a > b) - Number(a < b);
    }
    case 'string':
      left.meter.spend(STEPS.strings);
      return Buffer.from(left.string).compare(Buffer.from(right.string));
    case 'boolean':
    case 'null':
      return Number(left.isTrue) - Number(right.isTrue);
    default:
      return Number.NaN;
  }
}
