import type { Scenario } from '../stage.ts';

const twoOfThree = { permits: 3, count: 2 };

export const scenarios: Record<string, Scenario> = {
  lock: {
    wait: (flow) => flow.lock('gpu').then(({ token }) => token > 0),
    help: (flow, work) => flow.lock('gpu').then(() => work(flow)),
    cycle: 'cut',
  },
  semaphore: {
    wait: (flow) => flow.semaphore('gpus', twoOfThree).then(({ token }) => token > 0),
    help: (flow, work) => flow.semaphore('gpus', twoOfThree).then(() => work(flow)),
    cycle: 'cut',
  },
};
