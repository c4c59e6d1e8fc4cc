# Every warning code, as the sections of warnings.md. After a change, run make reference.
# The rule "codes" in tools/internal/repo compares this table with the source, including the SDKs.

- text: |
    # Warnings

    A job can make progress and still need you: a message has failed, a workflow run is paused, or a result may be wrong.
    `weir jobs`, `weir jobs JOB` and the [console](../debugging.md#the-web-console)'s first page show all of these:

    ```text
    shop: warning: 2 open dead letters; see weir dlq list shop
    ```

    In JSON, they are the job's `attention` list. Each item has a `code` and a `text`, and may have a `subject` and `lastSeen`.

    ## When a warning goes away

    | Kind | It goes away |
    |---|---|
    | Waiting work | When no such work is left. |
    | About a version; `weir deploy` prints it too | When you deploy a version without the problem. |
    | Raised while the job runs; it has `lastSeen` | When you deploy other code or settings, or run `weir jobs JOB --dismiss`. It returns if it is raised again. |
    | `source-not-released`, `source-retention`, `spread-label-missing` | Within 10 seconds after its cause, unless it has `lastSeen`. |
    | `processes-dying` | 10 minutes after the last restart. |
    | `redis-other-writer`, `redis-outdated` | Within a minute after its cause. |
    | `chained-windows`, `erasure-markers`, `rows-outdated` | Only with `--dismiss`, because a deployment does not repair the state. |

    For example, `dead-letters` goes away when you have redriven or deleted the last letter. `input-lost` reports a past
    event, so it stays until you dismiss it or deploy a change.

    Warnings remain after a restart, failover or rescale, and while the job sleeps or is stopped. A warning that is raised
    while the job runs appears with the next checkpoint. The job keeps the latest warning for each code and subject. If that
    makes more than 20, it drops the oldest warning with the most frequent code. Earlier occurrences are in `weir logs` or the
    server's log.

- text: |
    ## Codes

    | Waiting work | Meaning |
    |---|---|
  codes:
    - code: dead-letters
      advice: >-
        [Dead letters](../debugging.md#dead-letters) are neither redriven nor deleted.
    - code: late-records
      advice: >-
        Messages that were [late for their windows](../windows.md#late-records) are kept for
        recovery.
    - code: paused-runs
      advice: >-
        [Workflow runs](../workflows.md) are paused.
    - code: restore-report
      advice: >-
        The [report of a restore](restore.md#the-report) is not acknowledged. Read it with `weir
        restore-report`.
    - code: restore-unconfirmed
      advice: >-
        The job was [restored from a backup](../backup.md#restoring-a-lost-cluster), and cannot start
        until you confirm that the original is gone.
    - code: restore-awaits-owner
      advice: >-
        The restored job stays stopped until [its Kubernetes resource](../gitops.md#recovering-a-lost-cluster)
        starts it. That resource is absent or was refused, or `gitops.enabled` is off. Delete a retired
        job. `weir resume` starts the version from the backup.

- text: |
    | Warning | Meaning |
    |---|---|
  codes:
    - code: ambiguous-division
      advice: >-
        A division on whole doubles has [two meanings](compatibility.md#expressions-and-formats).
    - code: avro-bytes-prefix
      advice: >-
        An Avro `"bytes"` record may have an [outdated length
        prefix](compatibility.md#expressions-and-formats).
    - code: broadcast-full
      advice: Broadcast state dropped new keys.
    - code: chained-windows
      advice: >-
        A [window](../windows.md#chaining-windows) in edition 1 adds repeated firings of another,
        and may count messages twice.
    - code: column-type
      advice: An expression compares a CSV column or stream field with a literal of another type.
    - code: compensation-failed
      advice: A workflow's compensation failed, so a step is not undone.
    - code: early-timer
      advice: >-
        In edition 2, a cancellation called a TypeScript timer's callback before its time. [Edition
        3](service-calls.md#timers) never does.
    - code: erasure-markers
      advice: >-
        A restore replaced a damaged checkpoint, so a retried request may bring back an [erased
        key](erasure.md#restores). Erase the keys again after clients have stopped retrying.
    - code: fetch-refused
      advice: >-
        A workflow's fetch was invalid, or its URL or a redirect was outside the declared
        [services](service-calls.md#what-a-function-can-reach).
    - code: guessed-key
      advice: >-
        In [edition 2](compatibility.md#moving-a-job-to-edition-3), a fetch that equals a failed one
        got its `Idempotency-Key`, or a repair replaced a key that seemed to be generated.
    - code: ignored-result
      advice: A TypeScript handler returned a value instead of replying.
    - code: input-lost
      advice: Records were deleted from a topic or stream before the job read them.
    - code: json-changes-value
      advice: >-
        In edition 1, JSON changed a value, such as a `Date` in state. [Edition 2](json.md) keeps it
        or fails.
    - code: late-dropped
      advice: A window dropped a late message, and did not keep it.
    - code: mixed-decimal-marks
      advice: A CSV column has both points and commas.
    - code: offset-reset
      advice: The consumer group's offset was missing or outside the log, so the job started at `autoOffsetResetPosition`.
    - code: old-go-sdk
      advice: >-
        A module was built with Go 1.27 or later and an [SDK that predates
        it](install.md#go-releases).
    - code: ordered-quiet-input
      advice: >-
        A quiet topic would keep the messages of an [ordered function](event-time.md#ordered-functions) waiting. Set
        `idleTimeout` and `followClock` under the ingress's `watermark`.
    - code: output-dropped
      advice: At-most-once records were dropped without an acknowledgement.
    - code: replay-gap
      advice: >-
        [Kept input](restore.md#replaying-kept-input) was dropped between the plan of a restore and
        its start.
    - code: replay-reordered
      advice: >-
        A replay could not keep the results of calls [in
        order](restore.md#order-and-duration-of-a-replay): too many were pending, or a key kept
        making new ones for a minute.
    - code: replay-stuck
      advice: >-
        The [replay after a restore](restore.md#timers-and-expiry) made no progress for 5 minutes,
        so kept requests, timers and expiry stopped waiting for it.
    - code: replica-identity
      advice: >-
        A PostgreSQL table or a new partition needs [`REPLICA IDENTITY
        FULL`](postgres-ingress.md#old-rows-and-large-values).
    - code: rounded-number
      advice: In [edition 1](compatibility.md#json), a number in JSON lost digits.
    - code: rows-above-header
      advice: A CSV file has full rows above its header, which were skipped as titles. Move data below the header.
    - code: rows-outdated
      advice: >-
        A [schema change](postgres-ingress.md#schema-changes) has altered PostgreSQL rows that the
        job has already read, or their history [cannot be
        verified](../upgrading.md#data-from-earlier-releases).
    - code: source-not-released
      advice: >-
        The [replication slot](postgres-ingress.md#the-slot) of a removed ingress cannot be dropped
        yet.
    - code: source-retention
      advice: >-
        A [replication slot](postgres-ingress.md#the-slot) keeps WAL for a stopped job, keeps more
        than 1 GiB, is lost, cannot be measured, or may [stop slot
        synchronization](postgres-ingress.md#failovers-and-restored-databases) on a former primary.
    - code: processes-dying
      advice: >-
        The job was running at 3 or more [deaths of a process](failover.md#processes-that-keep-dying) in a row. Another
        job or the host may be the cause.
    - code: redis-other-writer
      advice: >-
        A [copy of the job](server.md#what-readers-see) has written to its keys in Redis. Stop the
        copy and unlink the keys.
    - code: redis-outdated
      advice: >-
        Redis cannot be checked, or may lack the last checkpoint of a job that is not running.
    - code: schedule-backlog
      advice: >-
        1,000 scheduled runs wait for an unfinished one, so further runs are skipped.
    - code: skipped-callback
      advice: >-
        In [edition 1](compatibility.md#workflows), a signal that lost a race does not run its `then`
        callback.
    - code: spread-label-missing
      advice: >-
        No TaskManager of the cluster has the label in the job's
        [`placement.spreadOver`](../scaling.md#task-placement).
    - code: start-ignored
      advice: A workflow key was started again with another input.
    - code: state-not-migrated
      advice: A key has both the old and the new form of a [state](../state.md#changing-state).
    - code: step-refused
      advice: A cancelled or failed run tried to call, send or emit outside a shield.
    - code: storage-full
      advice: >-
        The job [could not grow](access.md#stored-data), because of a quota or the local disk. Nothing
        was lost.
    - code: suspicious-value
      advice: >-
        An [expression](../inputs.md#expressions) compared `"200"` with 200, or an event time does
        not look like milliseconds. For a webhook, this is only in the server's log.
    - code: synchronous-standby
      advice: >-
        PostgreSQL may count the ingress as a [synchronous
        standby](postgres-ingress.md#requirements).
    - code: table-changed
      advice: >-
        The ingress cannot check whether a PostgreSQL table has [changed without
        messages](postgres-ingress.md#changes-that-postgresql-does-not-send). The warning gives the
        reason.
    - code: timers-before-backlog
      advice: >-
        After a start, overdue timers fired before the job had [caught up](catching-up.md), so a timeout may
        have overtaken the message that cancels it. Check the keys whose deadlines fell in the outage.
    - code: unawaited-failure
      advice: A branch of a workflow failed, and nothing awaited it.
    - code: unchecked-tombstones
      advice: >-
        A PostgreSQL egress without `key` applies tombstones [without checking
        them](compatibility.md#a-job-keeps-its-rules).
    - code: unconfined
      advice: >-
        The server or leading JobManager has [`--untrusted-tenants`](../security.md#untrusted-tenants),
        but its host cannot confine modules. Move it to a host that can.
    - code: unfinished-branch
      advice: A run ended while one of its branches was in a call or shield.
    - code: unfinished-handler
      advice: A run ended while one of its signal or update handlers was running.
    - code: unknown-outcome
      advice: >-
        A service [may have carried out](../services.md#unknown-outcomes) a request that a run
        stopped waiting for, or a failed fetch whose retry would have a new key.
    - code: misread-value
      advice: >-
        A run ignored one field of a [value from other code](workflow-rules.md#values-from-other-code)
        and defaulted another, as after a rename. Check its result. With `compatibility: 0.7.0` it pauses first.
    - code: unread-signal
      advice: >-
        A run never read a signal, or one went to [the loser of a
        race](workflow-rules.md#signal-rules). Editions 1 and 2 may take it back from there.
    - code: workflow-cancellation
      advice: >-
        A cancelled run completed, was ended because its code could not continue, or may not have
        finished its compensation.
    - code: workflow-replay
      advice: >-
        A Go module has the [stock standard library](sandbox.md#the-go-standard-library), so
        `time.Now` and random numbers change when its workflows replay.
