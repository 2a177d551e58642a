import { helper, type IdleWait, lead, type Scenario } from '../stage.ts';

const team = { participants: [lead, helper] };

export const scenarios: Record<string, Scenario> = {
  barrier: {
    wait: (flow) => flow.arrive('epoch', team).then(({ arrived }) => arrived === 2),
    help: (flow, work) => work(flow).then(() => flow.arrive('epoch', team)),
    cycle: 'reported',
  },
};

export const idle: Record<string, IdleWait> = {
  barrier: (flow, timeoutMs) => flow.arrive('epoch', { ...team, timeoutMs }).catch(({ code }) => code),
};
