/** Answers what the Python package asks about its project, so that it need not repeat the rules. */
import { isQuorateError } from '../base/errors.ts';
import { loadProjectFiles } from '../integrations/process/project.ts';

try {
  if (process.env['_QUORATE_PYTHON_ASKS'] === 'variables') {
    const files = loadProjectFiles().toReversed();
    console.log(JSON.stringify(Object.assign({}, ...files.map(({ variables }) => variables))));
  } else await (await import('../node/check-project.ts')).checkProject();
} catch (error) {
  if (!isQuorateError(error)) throw error;
  console.error(error.message);
  process.exitCode = 1;
}
