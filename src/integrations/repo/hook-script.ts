/**
 * Generates the shell script that the hooks of coding agents run. It calls the background process with `curl`, which
 * starts in a few milliseconds. The script contains the port and the start command, so the hook settings stay the same
 * when those change.
 */
import { quote } from '../../control/shell/join-line.ts';

/**
 * What the script does if the process does not answer: `edit` warns that the edit is unchecked, `start` restarts it.
 */
export type HookMode = 'edit' | 'start';

const say = (systemMessage: string): string => `echo ${quote(JSON.stringify({ systemMessage }))}`;

/** Returns the script. `header` is a file with the authorization header, because other users can read arguments. */
export function hookScript(port: number, header: string): string {
  const [node, program] = [process.execPath, process.argv[1] as string].map(quote);
  return `# Written by 'quorate repo'. Arguments: who asks and where, its process id, and what to do when nobody answers: 'edit' or 'start', for which repository.
input=$(cat)
ask() {
  printf %s "$input" | curl -sf --noproxy '*' -m 5 -H ${quote(`@${header}`)} --data-binary @- "http://127.0.0.1:${port}/hook/$1&pid=$2"
}
is_here() { [ -x ${node} ] && [ -e ${program} ]; }
start() {
  cd "$4" || return
  if is_here; then ${node} ${program} repo; else quorate repo; fi
}
ask "$@" && exit
case $3 in
  edit) ${say('quorate does not answer, so nobody checks whether another agent edits this file.')} ;;
  start)
    # The program may have been in a worktree that was deleted. Another installed one will do. None is downloaded.
    is_here || PATH="$4/node_modules/.bin:$PATH"
    if ! is_here && ! command -v quorate >/dev/null; then
      ${say('quorate is no longer installed, so nobody checks who edits which file. Install it again, and run quorate repo.')}
      exit
    fi
    # This file may then have another port.
    { start "$@" </dev/null; printf %s "$input" | sh "$0" "$1" "$2"; } >/dev/null 2>&1 &
    ${say('quorate was not running. It starts now, and then checks again who edits which file. If you read this each time, run quorate repo: it says why.')} ;;
esac
`;
}
