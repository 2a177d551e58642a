/** Without asynchronous context, a page cannot tell which handler makes a call. So it watches none. */
export class CallCycles {
  readonly watch = undefined;
}
