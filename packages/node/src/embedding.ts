/** What @kvd/embedded needs to run nodes on a runtime of its own. Any release may change or remove these exports. */
export { NodeError } from './errors.ts';
export { NodeControls } from './lifecycle/node-controls.ts';
export { KvdNode } from './node.ts';
export { MemoryNetwork } from './runtime/memory-network.ts';
export { nodeMac } from './runtime/node-mac.ts';
export { NodeEventLoop } from './runtime/real/node-event-loop.ts';
export { createLog } from './runtime/real/node-log.ts';
export { NodeNetwork } from './runtime/real/node-network.ts';
export { NodeRandom, NodeSecrets } from './runtime/real/node-random.ts';
export { NodeSpareMemory } from './runtime/real/node-spare-memory.ts';
export { NodeClock, NodeTimers } from './runtime/real/node-timers.ts';
export { processUsage } from './runtime/real/real-runtime.ts';
export type {
  Address,
  Clock,
  Listener,
  Network,
  Runtime,
  Socket,
  SocketHandlers,
  TimerHandle,
  Timers,
} from './runtime/runtime.ts';
export { type NodeConfig, resolveConfig } from './settings/config.ts';
export { NODE_SETTINGS } from './settings/declarations.ts';
export { isDiskFull } from './lifecycle/open-directory.ts';
