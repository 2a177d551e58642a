/**
 * Keeps an unnamed mesh to one project. Another one is refused. It does not get a folder of its own, because then a
 * project that was renamed or moved could start without its data, and nobody would notice.
 */
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { wrongOptions } from '../../base/checks/arguments.ts';
import { checksummed, hasChecksum, verified } from '../../storage/checksum.ts';
import type { Project } from '../../storage/project.ts';
import { replaceWhole } from '../../storage/whole-file.ts';
import { ifPresent, nodesIn } from '../files/stored-nodes.ts';

const fileIn = (root: string): string => join(root, 'project');

async function projectIn(root: string): Promise<Project | undefined> {
  const content = (await ifPresent(root, readFile(fileIn(root), 'utf8'))) ?? '';
  // A damaged record must not keep a project from its data.
  const text = hasChecksum(content) ? verified(content) : undefined;
  return text === undefined ? undefined : JSON.parse(text);
}

function isSameProject(owner: Project, project: Project, env = process.env): boolean {
  if (owner.folder === project.folder) return true;
  if (owner.name !== undefined && project.name !== undefined) return owner.name === project.name;
  // A folder alone is weak evidence. It yields to a state directory that the user has chosen, and to a move.
  return env['QUORATE_STATE_DIR'] !== undefined || (owner.name === project.name && !existsSync(owner.folder));
}

/** Throws `INVALID_OPTIONS` if the nodes in `root` are another project's. */
export async function refuseOtherProject(root: string, project: Project): Promise<void> {
  const owner = await projectIn(root);
  if (owner === undefined || isSameProject(owner, project) || (await nodesIn(root)).length === 0) return;
  const label = (project.name ?? basename(project.folder)).match(/[\w.]+/g)?.join('-') ?? 'my-app';
  throw wrongOptions({
    mesh: `needs a name, because this machine's unnamed mesh belongs to the project in ${owner.folder}. Add mesh: '${label.slice(0, 64)}'. To use the same data as that project, add mesh: 'default'`,
  });
}

/** Also follows a project that has moved, or has a new name. */
export async function recordProject(root: string, project: Project): Promise<void> {
  const owner = await projectIn(root);
  const text = JSON.stringify({ ...project, name: project.name ?? owner?.name });
  if (text !== JSON.stringify(owner)) await replaceWhole(fileIn(root), checksummed(text));
}
