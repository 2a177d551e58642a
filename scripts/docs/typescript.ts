/** The compiler of this workspace, for scripts/reference. Unlike the project's own, it can be used as a parser. */
import typescript from 'typescript';

export { typescript as ts };
