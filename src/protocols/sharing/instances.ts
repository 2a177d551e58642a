/** Holds a node's variables, breakers, limits or monitors by id. The same id and options return the same instance. */
import { isDeepStrictEqual } from 'node:util';
import { QuorateError } from '../../base/errors.ts';

/** The maximum number of instances of one kind. Each shared instance costs an entry, and a timer while in use. */
const maxInstances = 1_000;

export class Instances<Thing> {
  readonly #kind: string;
  readonly #byId = new Map<string, { readonly thing: Thing; readonly options: unknown }>();
  #hasStopped = false;

  /** `kind` is the name used in error messages. */
  constructor(kind: string) {
    this.#kind = kind;
  }

  get(id: string): Thing | undefined {
    return this.#byId.get(id)?.thing;
  }

  all(): readonly Thing[] {
    return [...this.#byId.values()].map(({ thing }) => thing);
  }

  refuseStopped(id: string): void {
    if (!this.#hasStopped) return;
    throw new QuorateError('STOPPED', `The ${this.#kind} '${id}' is not available: this mesh has stopped.`, { id });
  }

  /**
   * Returns the instance with this id, creating it if needed. An existing instance must have equal `options`.
   * Throws `ALREADY_EXISTS`, `LIMIT_EXCEEDED`, `STOPPED`.
   */
  obtain(id: string, options: unknown, make: () => Thing): Thing {
    const kind = this.#kind;
    this.refuseStopped(id);
    const former = this.#byId.get(id);
    if (former !== undefined) {
      if (isDeepStrictEqual(former.options, options)) return former.thing;
      throw new QuorateError(
        'ALREADY_EXISTS',
        `This node has a ${kind} '${id}' with other options. Use the same ones, dispose of that one first, or choose another id.`,
        { id },
      );
    }
    if (this.#byId.size >= maxInstances) {
      throw new QuorateError(
        'LIMIT_EXCEEDED',
        `The ${kind} '${id}' cannot be made: this node has ${maxInstances}, which is the limit. Dispose of some first.`,
        { id, limit: maxInstances },
      );
    }
    const thing = make();
    this.#byId.set(id, { thing, options });
    return thing;
  }

  forget(id: string): void {
    this.#byId.delete(id);
  }

  /** Rejects further calls of `obtain`, and returns the existing instances. */
  stop(): readonly Thing[] {
    const all = this.all();
    this.#hasStopped = true;
    this.#byId.clear();
    return all;
  }
}
