import type { Scenario } from '../stage.ts';

export const scenarios: Record<string, Scenario> = {
  approval: {
    wait: (flow) => flow.approve('plan').then(() => true),
    help: (flow, work, waiting) => work(flow).then(() => flow.step('tell', () => waiting().approve('plan', true))),
    cycle: 'unseen',
  },
};
