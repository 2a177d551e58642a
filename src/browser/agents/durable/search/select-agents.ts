export { selectRuns as selectAgents } from '../../../work/selection/select-runs.ts';
