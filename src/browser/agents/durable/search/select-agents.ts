export { selectRuns as selectAgents } from '../../../work/workflows/handles/select-runs.ts';
