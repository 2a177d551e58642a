import { type IdleWait, key, type Scenario } from '../stage.ts';

export const scenarios: Record<string, Scenario> = {
  call: { wait: (flow) => flow.call<{ serve(): boolean }>('helper', key).serve(), cycle: 'cut' },
};

export const idle: Record<string, IdleWait> = {
  'delayed call': (flow, delayMs) => flow.call<{ serve(input: null): boolean }>('helper', key).serve(null, { delayMs }),
};
