/** How the engine tells its operator about things that no caller waits for. */

/**
 * `warning`: something to know, nothing to do. `error`: the engine cannot do its work until an operator helps; `cause` is
 * what stood in its way.
 */
export type EngineLog = (message: string, level: 'warning' | 'error', cause?: unknown) => void;
