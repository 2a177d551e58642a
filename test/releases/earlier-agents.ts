/** How the releases up to 0.6.0 defined durable agents from a factory. Today's code goes on with what those stored. */
import type { AgentContext, AgentKind, DurableMethod, LocalContext, Mesh, MeshFlow } from '../../src/index.ts';

type Package = typeof import('../../src/index.ts');
type Durable = <Input, Result>(
  code: (flow: MeshFlow, message: Input) => Result | Promise<Result>,
) => DurableMethod<Input, Result>;

export type SleepingContext<State> = Omit<AgentContext<State>, 'state'> &
  Pick<LocalContext<State>, 'keepAwake' | 'lists'> & { readonly state: State };

export const isToday = (quorate: Package): boolean => 'defineAgent' in quorate && !('durable' in quorate);

export const durableOf = (quorate: object): Durable => Reflect.get(quorate, 'durable');

export const defineSleeping = <Api, State>(
  { agents }: Mesh,
  kind: string,
  factory: (context: SleepingContext<State>) => Api,
  options: { readonly idleMs: number; readonly initialState?: State },
): AgentKind<Api> => agents.define(kind, factory as never, options as object) as AgentKind<unknown> as AgentKind<Api>;

/** The releases before 0.4.0 know `home: 'byKey'` only as `'zone'`. */
export const byKeyIn = (quorate: Package): 'byKey' => (isToday(quorate) ? 'byKey' : ('zone' as 'byKey'));
