/** `--scope home`: runs a coordination operation within the home of the queried node. */
import type { Mesh } from '../../node/mesh.ts';
import { oneOf, option } from '../field.ts';
import type { Fields, Input, Operation } from '../operation.ts';

const scope = option(
  '--scope <scope>',
  "act in the whole 'cluster' (default), or only in this node's 'home' or 'zone'",
  oneOf('cluster', 'home', 'zone'),
);

/** Adds the `--scope` option to an operation. */
export function scoped<Of extends Fields, Answer>(declared: Operation<Of, Answer>): Operation<Of, Answer> {
  return {
    ...declared,
    input: { ...declared.input, scope },
    run(mesh, given, context) {
      const { scope: wanted, ...input } = given as Scoped;
      return declared.run(inScope(mesh, wanted), input as unknown as Input<Of>, {
        ...context,
        facts: context.facts,
        scope: wanted,
      });
    },
  };
}

interface Scoped extends Readonly<Record<string, unknown>> {
  readonly scope?: 'cluster' | 'home' | 'zone' | undefined;
}

/** Returns the `--scope` flag to append to a suggested follow-up command. */
export const sameScope = ({ scope = 'cluster' }: Scoped): string => (scope === 'cluster' ? '' : ` --scope ${scope}`);

/** Returns a view of the mesh that adds the scope to every coordination call. */
function inScope(mesh: Mesh, scope: Scoped['scope'] = 'cluster'): Mesh {
  if (scope === 'cluster') return mesh;
  const coordination = replaced(mesh.coordination, (_, value) =>
    typeof value !== 'function'
      ? value
      : (...given: unknown[]) => {
          // The options are the first argument, or the second if the first is a name.
          const at = typeof given[0] === 'string' ? 1 : 0;
          return value(...given.slice(0, at), { ...(given[at] as object), scope }, ...given.slice(at + 1));
        },
  );
  return replaced(mesh, (name, value) => {
    if (name === 'coordination') return coordination;
    return typeof value === 'function' ? value.bind(mesh) : value;
  });
}

function replaced<Of extends object>(of: Of, replace: (name: string | symbol, value: unknown) => unknown): Of {
  return new Proxy(of, { get: (target, name) => replace(name, Reflect.get(target, name)) });
}
