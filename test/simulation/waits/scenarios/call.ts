import { key, type Scenario } from '../stage.ts';

export const scenarios: Record<string, Scenario> = {
  call: { wait: (flow) => flow.call<{ serve(): boolean }>('helper', key).serve(), cycle: 'cut' },
};
