import { ignoreBrokenPipes, processTerminal } from '../terminal.ts';

// Other users can read the title, and any argument may hold a secret. So it is replaced before the program is loaded.
process.title = 'kvctl';
ignoreBrokenPipes();
const [{ runProgram }, { createKvctlProgram }] = await Promise.all([
  import('../command-line.ts'),
  import('../kvctl/program.ts'),
]);
const program = createKvctlProgram(processTerminal, process.env);
program.hook('preAction', (_, command) => void (process.title = `kvctl ${command.name()}`));
process.exitCode = await runProgram(program, process.argv.slice(2), processTerminal);
