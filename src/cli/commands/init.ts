/** `quorate init` writes a small working project. */
import { relative, resolve } from 'node:path';
import { QuorateError } from '../../base/errors.ts';
import { argument, oneOf, option, text } from '../../control/field.ts';
import { toJson } from '../../control/json.ts';
import { quote } from '../../control/shell/join-line.ts';
import { command } from '../command.ts';
import { exitCodes } from '../exit-codes.ts';

const help = `
Templates:
  chat    a React chat with an agent for each user, and a tool to approve
  team    agents that bid for work, vote on it, and tune a temperature
  worker  a worker that takes tasks from a queue
  python  a durable agent in Python

Each runs without an API key, and has a test that crashes a node. The project
gets this copy of Quorate, as vendor/quorate.tgz. No file is ever overwritten.`;

const hint = "name a folder, as in 'quorate init my-app'";

export const init = command({
  name: 'init',
  summary: 'create a project from a template',
  hint,
  input: {
    folder: argument('<folder>', "where to create it; '.' is the current folder", text),
    template: option(
      '--template <name>',
      'chat (default), team, worker or python',
      oneOf('chat', 'team', 'worker', 'python'),
    ),
  },
  help,
  isOffline: true,
  check({ folder }) {
    if (folder === '') throw new QuorateError('INVALID_ARGUMENT', `The folder's name is empty: ${hint}.`);
  },
  async run({ folder: typed, template = 'chat' }, { terminal, interrupted, json }) {
    const { packSelf } = await import('../init/package.ts');
    const { projectFiles, projectName, refuseExisting, tarball, writeProject } = await import('../init/project.ts');
    const folder = resolve(typed);
    const name = projectName(folder);
    const texts = projectFiles(template, name);
    const files = [...texts.keys(), tarball].sort();
    refuseExisting(folder, files);
    if (!json) terminal.err('Packing this copy of Quorate for the project…\n');
    const packed = await packSelf(interrupted);
    writeProject(folder, [...texts, [tarball, packed]]);

    const enter = relative('.', folder) === '' ? [] : [`cd ${quote(typed.replace(/^-/, './-'))}`];
    const next = [...enter, 'npm install', 'npm start'];
    const paragraphs = [
      `Created a ${template} project in ${folder}. Next:`,
      next.map((line) => `  ${line}`).join('\n'),
      "'npm test' crashes a simulated node, and checks that the work goes on.\n" +
        'The model is scripted until you put an API key into .env.',
    ];
    terminal.out(`${json ? toJson({ folder, name, template, files, next }) : paragraphs.join('\n\n')}\n`);
    return exitCodes.ok;
  },
});
