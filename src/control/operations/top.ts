/** Streams the overview of the mesh that `quorate top` and the dashboard page show, and gives the link to that page. */
import { QuorateError } from '../../base/errors.ts';
import { operation } from '../operation.ts';
import { watchOverview } from '../overview/poller.ts';

export const top = operation({
  name: 'top',
  access: 'local',
  isReading: true,
  summary: 'show a live overview of the mesh',
  input: {},
  isEndless: true,
  run: (mesh, _, { facts, signal }) => watchOverview(mesh, facts, signal),
});

export const dashboard = operation({
  name: 'dashboard',
  access: 'local',
  summary: "print the link to a node's dashboard, with its token",
  input: {},
  async run(_mesh, _input, { facts }) {
    const link = facts.options.dashboard;
    if (link !== undefined) return { link };
    const message =
      "This node serves no dashboard. Start it with runMesh or 'quorate up --dashboard', or choose another with --node.";
    throw new QuorateError('INVALID_ARGUMENT', message);
  },
  text: ({ link }) => `${link}\n`,
});
