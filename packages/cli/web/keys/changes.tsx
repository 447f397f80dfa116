/** The dialogs in which the user confirms a change to a key. */
import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import type { Row } from '../../src/console/values.ts';
import { useAction, useQuery } from '../api.ts';
import { duration, keySize } from '../format.ts';
import { Failure, Loaded, submitted } from '../parts.tsx';
import type { KeyAddress } from '../route.ts';

const WORDS = {
  edit: { title: 'Edit the value', confirm: 'Replace value', done: 'The value was replaced.' },
  expire: { title: 'Change the expiry', confirm: 'Set expiry', done: 'The expiry was changed.' },
  deleteKey: { title: 'Delete this key?', confirm: 'Delete key', done: 'The key was deleted.' },
  deleteElement: { title: 'Delete this element?', confirm: 'Delete element', done: 'The element was deleted.' },
} as const;

export interface Change {
  readonly action: keyof typeof WORDS;
  readonly row?: Row;
}

interface Props extends Change {
  readonly address: KeyAddress;
  readonly facts: { readonly type: string; readonly size: number; readonly ttlMs: number };
  changed(message: string): void;
  closed(): void;
}

export function ChangeDialog(props: Props) {
  const { action, facts, row } = props;
  switch (action) {
    case 'edit':
      return <Editor {...props} />;
    case 'expire':
      return (
        <Confirmation {...props}>
          <label>
            Time to live
            <input name="ttl" placeholder="90s, 1h30m, 7d" autocomplete="off" />
          </label>
          <p class="muted">
            The key {facts.ttlMs < 0 ? 'has no expiry' : `expires in ${duration(facts.ttlMs)}`}. Leave the field empty
            to keep it for ever.
          </p>
        </Confirmation>
      );
    case 'deleteKey':
      return (
        <Confirmation {...props}>
          <p>
            This deletes the whole {facts.type} ({keySize(facts)}) from all replicas. It cannot be undone.
          </p>
        </Confirmation>
      );
    case 'deleteElement':
      return (
        <Confirmation {...props} digest={row?.digest}>
          <pre class="data">{row?.cells.join('\n')}</pre>
          <p>This cannot be undone.</p>
        </Confirmation>
      );
  }
}

function Editor(props: Props) {
  const { address, facts, row } = props;
  // Only its value tells whether an index still names the element that the user has chosen.
  const digest = facts.type === 'list' ? row?.digest : undefined;
  const query = useQuery('editable', { ...address, type: facts.type, element: row?.element, digest });
  const field = useRef<HTMLTextAreaElement>(null);
  useLayoutEffect(() => field.current?.focus(), [query.data]);
  const isScore = facts.type === 'zset';
  return (
    <Confirmation {...props} digest={query.data?.digest} isReady={query.data !== undefined}>
      <Loaded query={query}>
        {({ text }) => (
          <>
            <label>
              <span>
                New {isScore ? 'score' : 'value'}{' '}
                {row && (
                  <>
                    of <span class="data">{row.element}</span>
                  </>
                )}
              </span>
              <textarea
                name="value"
                class="data"
                rows={isScore ? 1 : 12}
                defaultValue={text}
                spellcheck={false}
                ref={field}
              />
            </label>
            <p class="muted">
              The expiry stays. <code>\xNN</code> stands for one byte.
            </p>
          </>
        )}
      </Loaded>
    </Confirmation>
  );
}

/** It stays open after a failure, so that the user's text is not lost. Cancel comes first, and so gets the focus. */
function Confirmation(props: Props & { children: ComponentChildren; digest?: string | undefined; isReady?: boolean }) {
  const { action, address, facts, row, digest, changed, closed, children, isReady = true } = props;
  const { title, confirm, done } = WORDS[action];
  const dialog = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => dialog.current?.showModal(), []);
  const {
    run,
    error,
    isBusy = false,
  } = useAction(action, () => {
    dialog.current?.close();
    changed(done);
  });
  const submit = submitted((fields) => run({ ...address, type: facts.type, element: row?.element, digest, ...fields }));
  return (
    <dialog ref={dialog} aria-label={title} onClose={closed} onCancel={(event) => isBusy && event.preventDefault()}>
      <form class="stack" onSubmit={submit}>
        <h2 class="figure">{title}</h2>
        <p>
          <strong class="data">{address.key}</strong> in database {address.database}
        </p>
        {children}
        <Failure error={error} />
        <div class="actions">
          <button type="button" disabled={isBusy} onClick={() => dialog.current?.close()}>
            Cancel
          </button>
          <button
            type="submit"
            class={action.startsWith('delete') ? 'primary bad' : 'primary'}
            disabled={!isReady}
            aria-disabled={isBusy}
          >
            {confirm}
          </button>
        </div>
      </form>
    </dialog>
  );
}
