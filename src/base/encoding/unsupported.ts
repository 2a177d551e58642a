/** Says what cannot be encoded or copied, and where it is. The path is collected only while a refusal unwinds. */
import { QuorateError } from '../errors.ts';
import { maxDepth, maxStored } from '../value.ts';
import { collide } from './map-keys.ts';

/** A cycle would give a path of `maxDepth` steps. */
const maxSteps = 16;
const maxNameLength = 64;

export class Unsupported {
  readonly #what: string | undefined;
  readonly #advice: string;
  /** From the innermost step to the outermost. */
  readonly #steps: string[] = [];

  /** Without arguments, the value nests too deeply. */
  constructor(what?: string, advice = 'Send plain data in its place') {
    this.#what = what;
    this.#advice = advice;
  }

  get isTooDeep(): boolean {
    return this.#what === undefined;
  }

  /** Notes that it happened in this item of a list, field of an object, or entry of a Map. */
  in(place: number | string | { readonly key: unknown }): this {
    if (typeof place === 'number') this.#steps.push(`[${place}]`);
    else if (typeof place === 'object') this.#steps.push(`.get(${shown(place.key)})`);
    else this.#steps.push(/^[a-z_$][\w$]{0,63}$/i.test(place) ? `.${place}` : `[${shown(place)}]`);
    return this;
  }

  protected get path(): string {
    const steps = this.#steps.toReversed();
    return steps.slice(0, maxSteps).join('').replace(/^\./, '') + (steps.length > maxSteps ? '…' : '');
  }

  toError(): QuorateError {
    const { path } = this;
    if (this.#what === undefined) {
      const text = `This value nests deeper than ${maxDepth} levels, or contains itself, at ${path}; flatten it.`;
      return new QuorateError('UNSUPPORTED_VALUE', text, { maxDepth, path });
    }
    const text = `This value cannot be sent or stored: ${path === '' ? 'it' : path} is ${this.#what}. ${this.#advice}.`;
    return new QuorateError('UNSUPPORTED_VALUE', text, { path });
  }
}

export class TooSparse extends Unsupported {
  readonly #length: number;

  constructor(length: number) {
    super('a sparse array');
    this.#length = length;
  }

  override toError(): QuorateError {
    const { path } = this;
    const limit = maxStored.items;
    const text = `This value cannot be sent or stored: ${path || 'it'} is an array of length ${this.#length}, and its gaps count towards the limit of ${limit} values. To use large numbers as keys, use a Map or an object.`;
    return new QuorateError('PAYLOAD_TOO_LARGE', text, { items: this.#length, limit, path });
  }
}

function shown(key: unknown): string {
  if (typeof key === 'string') return JSON.stringify(key.slice(0, maxNameLength));
  return typeof key === 'number' ? String(key) : '…';
}

/** Returns what to throw on, from a part of a value. */
export const within = (error: unknown, place: Parameters<Unsupported['in']>[0]): unknown =>
  error instanceof Unsupported ? error.in(place) : error;

/** Returns what to throw to the caller. */
export const explained = (error: unknown): unknown => (error instanceof Unsupported ? error.toError() : error);

/** Throws for a built-in object that would lose its data if only its fields were sent. */
export function refuseBuiltIn(value: object): void {
  if (ArrayBuffer.isView(value) || value instanceof ArrayBuffer) {
    throw new Unsupported(`a ${value.constructor.name}`, 'Send an array, or wrap its memory in a Uint8Array');
  }
  if (value instanceof Set) throw new Unsupported('a Set', 'Send an array');
  if (value instanceof Promise) throw new Unsupported('a Promise', 'Await it first');
  if (value instanceof Error) throw new Unsupported('an Error', 'Send its message');
  // Others, such as a URL, name their type and have no fields. They would arrive as an empty object.
  const type = Object.prototype.toString.call(value).slice('[object '.length, -1);
  if (type === 'Object' || Object.keys(value).length > 0) return;
  const advice = type === 'Headers' ? 'Send Object.fromEntries(headers)' : 'Send its text or its data';
  throw new Unsupported(`an object of the type ${type}`, advice);
}

export function refuseColliding(map: ReadonlyMap<unknown, unknown>): void {
  if (collide([...map.keys()])) throw new Unsupported('a Map whose keys are made to collide', 'Use text as keys');
}
