import type { Scenario } from '../stage.ts';

export const scenarios: Record<string, Scenario> = {
  event: {
    wait: (flow) => flow.event('ready'),
    help: (flow, work, waiting) => work(flow).then(() => flow.step('tell', () => waiting().signal('ready', true))),
    cycle: 'unseen',
  },
};
