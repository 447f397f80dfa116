import type { RespValue } from '../../redis/src/resp/value.ts';
import type { DatabaseServices } from '../src/database/database.ts';
import { run } from '../src/database/run-command.ts';
import type { Session } from '../src/sessions/session.ts';

/**
 * Runs one command. `reply` is called exactly once, now or later; until then `args` must not change. For callers
 * without a connection: consecutive commands run concurrently, so a caller that needs an order must wait for each
 * reply.
 */
export function execute(
  services: DatabaseServices,
  session: Session,
  args: readonly Buffer[],
  reply: (value: RespValue) => void,
): void {
  run(services.commandTable.resolve(args), {
    services: session.servicesOf(services),
    session,
    protocol: session.protocol,
    args,
    overrides: undefined,
    local: false,
    reply,
  });
}
