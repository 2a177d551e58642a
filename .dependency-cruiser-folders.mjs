/**
 * Forbids cycles among folders. This check runs apart from the others, because it must leave
 * out the lists of features: they lead from the node to every feature, and each feature leads back.
 */
import imports, { featureLists } from './.dependency-cruiser.mjs';

export default {
  forbidden: [
    {
      name: 'no-cycles-of-folders',
      comment: 'Move what both need into the lower folder.',
      severity: 'error',
      scope: 'folder',
      from: { path: '^src/', pathNot: '^src/cli' },
      to: { circular: true },
    },
  ],
  options: { ...imports.options, exclude: { path: featureLists } },
};
