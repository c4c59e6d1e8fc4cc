# Every error code, as the sections of errors.md. After a change, run make reference.
#
#   status   each HTTP status of the code; omit it if the user's function chooses the status
#   advice   what happened and what to do, in Markdown
#   causes   advice by title, for a code with unrelated causes; every title must be listed
#
# The rule "codes" in tools/internal/repo compares this table with the source.

- text: |
    # Errors

    Look up an error of the CLI, the [control API](api.md) or an [HTTP invocation](../http.md) by its `type`, here or with `weir help errors TYPE`. Each entry starts with the HTTP status. If a code has several causes, they are listed by the error's `title`. The error's `detail` names the setting, file or cause.

- text: |
    ## Exit codes

    | Code | Meaning |
    |---|---|
    | 0 | Success. |
    | 1 | Failure. After `timed-out`, `attempt-ended`, `shutting-down` or `edit-in-doubt`, the request may have taken effect. |
    | 2 | Usage error, such as an unknown flag. |
    | 3 | The server or broker is unreachable. If the connection broke, the request may have taken effect. |
    | 4 | `--timeout` (default 2m10s) expired, or the server returned `timeout`. |
    | 5 | The JobManager lost leadership. Restart it as a standby. |

    The CLI reports up to 20 [errors in module.yaml](module-yaml.md#what-is-refused) at a time.

- text: |
    ## Response format

    Errors are `application/problem+json` (RFC 9457), with `type`, `title`, `status`, `detail` and an optional `docs` link. Programs should match on `type`, which is stable. Some errors also have a `subject`, which their entries describe.

    A request that violates the OpenAPI schema gets status 422 without a `type`, and an `errors` list of `message` and `location`.

- text: |
    ## Invocations

    These are responses to `POST /in/…`. Retry with the same `Idempotency-Key`, which is safe for 24 hours.
  codes:
    - code: invocation-failed
      status: [500]
      advice: >-
        Every [attempt](module-yaml.md#retries-and-dead-letters) to run the function failed. No
        effects were applied, and the message became a dead letter. Fix the cause, then redrive it
        or resend it with a new `Idempotency-Key`; the old key returns this failure for 24 hours.
    - code: request-rejected
      advice: >-
        The function returned a [terminal error](../http.md#errors), with a status from 400 to 499.
        Its text is in `detail`. No effects were applied.
    - code: bad-body
      status: [400]
      advice: >-
        The function cannot decode the request body. Correct it and retry; you can reuse the
        `Idempotency-Key`.
    - code: function-not-running
      status: [404]
      advice: No job in this namespace has the function. Check its spelling and `weir jobs`.
    - code: overloaded
      status: [503]
      advice: Retry later.
      causes:
        - titles:
            - the job is overloaded
          advice: >-
            A task has a backlog of 64 MiB, or the job is paused for
            [memory](capacity.md#memory-budget). `weir jobs JOB` shows what it waits for.
        - titles:
            - the JobManager has too many calls to forward
            - too many calls are waiting for jobs to start
            - too many webhook requests
          advice: >-
            Too many of the namespace's calls or webhooks are waiting on the JobManager. Send fewer
            at a time.
    - code: quota-used-up
      status: [429]
      advice: >-
        The namespace exceeds its [rate](access.md#throttling) or its [state or storage](access.md#stored-data)
        quota, and the request had no effect. Retry after 1 s, or check `weir quota`.
    - code: disk-used-up
      status: [429]
      advice: >-
        The request would add data, but the installation is out of [disk space](server.md#full-disk).
        It had no effect. Retry after an operator has made room.
    - code: rate-limited
      status: [429]
      advice: >-
        The user exceeds the job's [rate limit](end-users.md#rate-limit), and the request had no
        effect. Wait for the seconds in `Retry-After`.
    - code: policy-changed
      status: [503]
      advice: >-
        A deployment is changing the job's access rules, and the request had no effect. Retry. If it
        persists, the server that received the request is too old for those rules; upgrade it.
    - code: attempt-ended
      status: [503]
      advice: >-
        The job failed or restarted during the request, which may still take effect and could not be
        [resent](invocations.md#restarts-and-failovers). Retry with the same `Idempotency-Key`;
        without one, a retry may be applied twice.
    - code: unreachable
      status: [503]
      advice: A process of the [cluster](../cluster.md) is disconnected or overloaded.
      causes:
        - titles:
            - the task cannot be reached right now
          advice: The request was not delivered; retry it.
        - titles:
            - the ResourceManager cannot be reached right now
            - cannot request slots
          advice: >-
            Check that the ResourceManager runs and that the JobManager can reach it, then retry.
        - titles:
            - a TaskManager cannot take the job's tasks
          advice: >-
            The TaskManager could not prepare the tasks, and no other has room. Fix the cause in the
            detail, or add a TaskManager.
    - code: answer-lost
      status: [503]
      advice: >-
        The request was committed, but its response was dropped inside the cluster. Retry with the
        same `Idempotency-Key` to get it.
    - code: timed-out
      status: [504]
      advice: >-
        There was no committed reply within 30 s. The detail names the limit that holds the job,
        such as slots, a quota, memory or an unreachable input. Without one, the function is still
        running or [holds the reply](../http.md#holding-a-reply). The request may still take effect;
        retry with the same `Idempotency-Key`. Check `weir jobs` for an unavailable broker, a
        function that is being retried, or a long `checkpoints.interval`.
    - code: too-many-calls
      status: [503]
      advice: >-
        The namespace has used up its [share](capacity.md#shared-limits-of-namespaces) of the calls
        that wait for a commit on this port. The call was not accepted; retry after 1 s. If end
        users made those calls, only the users above their [share](end-users.md#shared-limits) are
        refused.
    - code: reply-dropped
      status: [503]
      advice: >-
        The call has taken effect, but its reply did not fit the namespace's
        [memory](capacity.md#memory-budget), usually because clients read slowly. Retry a GET, or
        with the same `Idempotency-Key`.
    - code: shutting-down
      status: [503]
      advice: >-
        The server stopped before the commit. The call may still take effect; retry with the same
        `Idempotency-Key`.
    - code: bad-field
      status: [400]
      advice: >-
        `weir workflows accept` needs [paths of fields](workflow-rules.md#values-from-other-code), such as `'$.price'`. A job can have
        1,000 accepted pairs.
    - code: bad-key
      status: [400]
      advice: The request has an invalid key or list of keys.
      causes:
        - titles:
            - key is empty
            - key is too long
            - invalid key length
          advice: A key has 1 to 4096 bytes, or up to 32 KiB in state queries.
        - titles:
            - invalid keys
          advice: >-
            An erasure takes either a list, or keys and their function. The detail gives the limits.
        - titles:
            - invalid list of erasures
          advice: >-
            The [exported list](erasure.md#exported-lists) cannot be applied. Nothing was erased.
    - code: bad-idempotency-key
      status: [400]
      advice: Send the header once, with 1 to 256 visible ASCII characters.
    - code: bad-path
      status: [400]
      advice: The path has invalid percent-encoding.
    - code: not-found
      status: [404]
      advice: Nothing is served at this path.
      causes:
        - titles:
            - no such path
          advice: >-
            The path is not `/in/{namespace}/{name}/{key}[/{handler}]`. Encode a `/` in the key as
            `%2F`.
        - titles:
            - no such handler
          advice: The function has no such public handler.
        - titles:
            - no such webhook
          advice: Check the job's name and the ID of its [webhook](../inputs.md#webhooks).
    - code: no-such-function
      status: [404]
      advice: The function type is invalid. Use only letters, digits, `.`, `_` and `-`.
    - code: method-not-allowed
      status: [405]
      advice: The handler does not accept this [method](../http.md#named-handlers). Use POST.
    - code: body-too-large
      status: [413]
      advice: The body exceeds 1 MiB, or the job's `http.maxBody`.
    - code: headers-too-large
      status: [431]
      advice: The request line and headers exceed 16 KiB on the data port.
    - code: request-timeout
      status: [408]
      advice: >-
        The request took longer to arrive than [`--http-read-timeout`](server.md#http-timeouts),
        which is 10 s by default.
    - code: bad-request
      status: [400]
      advice: >-
        The request is not valid HTTP/1.1, its body is truncated, it misspells a parameter, or it
        asks for a dry run of a route that has none.
    - code: foreign-host
      status: [403]
      advice: >-
        The listener does not serve this host name. Use `localhost` or `127.0.0.1`, or add it to
        `--allowed-hosts`.
    - code: foreign-origin
      status: [403]
      advice: >-
        List the page's origin in the job's [`http.cors.origins`](end-users.md#cors). The control
        API [allows no other origin](api.md#web-pages).
    - code: bad-signature
      status: [401]
      advice: A webhook signature is missing, wrong or more than 5 minutes old.
    - code: bad-event
      status: [422]
      advice: >-
        The format or an expression of a webhook failed on this event. No function ran. A signed
        event becomes a [dead letter](../inputs.md#webhooks).

- text: |
    ## Live updates
  codes:
    - code: too-many-subscriptions
      status: [429]
      advice: >-
        The namespace, the user or the server has reached its
        [limit](client.md#cost-of-subscriptions). Close unused subscriptions, or raise the quota.
    - code: bad-subscription
      status: [400]
      advice: >-
        `Last-Event-ID` is not the ID of an event, or `Weir-Subscriptions` is malformed.
    - code: not-subscribable
      status: [406]
      advice: Only read-only handlers have live updates. For a workflow, subscribe to `status`.
    - code: subscriptions-unsupported
      status: [503]
      advice: A server of the cluster runs a release without subscriptions. Finish the upgrade.
    - code: server-behind
      status: [503]
      advice: >-
        The client has seen a later checkpoint than this server, which may be cut off from its
        cluster. Retry on another server. If the checkpoint storage was restored from a backup,
        subscribe without `Last-Event-ID`.
    - code: result-too-large
      status: [500]
      advice: >-
        A subscribed handler returned more than the [limit](client.md#cost-of-subscriptions). Return
        one page or a version number, and read the rest with a plain GET. A followed list has [its
        own limits](client.md#cost-of-followers).
    - code: bad-item
      status: [500]
      advice: >-
        An item of a [followed list](client.md#items) cannot be sent as JSON, such as a string that
        is not UTF-8. Drop it, and keep such data in a list of bytes.
    - code: handler-status
      advice: >-
        A subscribed handler responded with a status of 300 or more. `detail` is the body of its
        response.

- text: |
    ## Calls between jobs

    The calling job's server handles these responses, so a function does not see their codes.
  codes:
    - code: call-refused
      status: [403, 404, 413]
      advice: >-
        The called job does not allow the call, does not have the function, or has a smaller
        `http.maxBody`. The call did not run, and fails with the text of `detail`.
    - code: wrong-callee
      status: [410]
      advice: The called job was deleted, and another job may have its name. The call did not run.
    - code: pending
      status: [202]
      advice: The call has taken effect, but has no result yet. The calling job asks again later.

- text: |
    ## Workflows
  codes:
    - code: workflow-failed
      advice: >-
        The run ended with an error. The HTTP status is that of the error, and may be 5xx. Repeating
        the request returns the same result; use another key for a new run.
    - code: workflow-cancelled
      status: [409]
      advice: The run was cancelled, so it has no result.
    - code: workflow-handler
      advice: >-
        An update or query failed. The status is that of its error, 404 if the run has no such
        handler, or 409 if the run ended or was cancelled first.
    - code: workflow-not-found
      status: [404]
      advice: No run has this key. It has not started, or has finished and expired.
    - code: workflow-finished
      status: [409]
      advice: A finished run cannot be signalled, cancelled or resumed.
    - code: workflow-paused
      status: [409]
      advice: >-
        The run was resumed and paused again. [Deploy a fix or repair it](workflow-repair.md), or
        end the run with `weir workflows cancel --force`.
    - code: workflow-full
      status: [429]
      advice: >-
        The run has too many signals that it has not received yet. Try again after it has caught up.
    - code: workflow-state
      status: [409]
      advice: >-
        The state and timers of a workflow cannot be accessed like those of a function. Use [`weir
        workflows`](../workflows.md#inspect-runs).
    - code: unknown-workflow
      status: [404]
      advice: >-
        The job has no such workflow. To change the runs of a removed workflow, deploy it again.
    - code: bad-signal
      status: [400]
      advice: A signal's name must have 1 to 200 letters, digits, `.`, `_` and `-`.
    - code: bad-handler
      status: [400]
      advice: The name of an update or query has the same rules as [that of a signal](#bad-signal).
    - code: bad-selection
      status: [400]
      advice: A repair needs either a key or a [filter](workflow-repair.md#many-runs), but not both.
    - code: bad-steps
      status: [400]
      advice: >-
        `--new-keys` takes `all`, `none` or step numbers such as `2,5`. `--same-keys` takes pairs
        such as `5=4,7=6`. `--deliver` goes with neither.
    - code: repair-refused
      status: [409]
      advice: >-
        The run was not changed. The detail says why, or which [choice](workflow-repair.md) the
        repair needs.
    - code: upgrade-in-progress
      status: [409]
      advice: >-
        A process of the cluster runs a release that lacks this repair. Finish the upgrade, and try
        again.
    - code: bad-status
      status: [400]
      advice: The filter names an unknown [run status](../workflows.md#inspect-runs).

- text: |
    ## Deployments

    A rejected deployment changes nothing. The previous version keeps running or is restarted.
  codes:
    - code: job-invalid
      status: [422]
      advice: The job's settings conflict with each other or with its modules.
    - code: job-malformed
      status: [422]
      advice: The body is invalid JSON or has an unknown field.
    - code: job-name
      status: [422]
      advice: >-
        The name or namespace differs between the path and the document, or a [qualified
        ID](access.md#ids) exceeds 230 bytes.
    - code: ambiguous-name
      status: [409]
      advice: Several namespaces have this [name](access.md#names). Use `NAME@NAMESPACE`.
    - code: namespace
      status: [422]
      advice: The namespace in the path is invalid, or differs from that in the name.
    - code: group-taken
      status: [409]
      advice: >-
        [Another namespace](access.md#ids) has used this group. Set `consumerGroupId`.
    - code: job-duplicate
      status: [409]
      advice: >-
        A job of the same name in another namespace has the same input and output. [Move it with a
        savepoint](access.md#names), or deploy with `--namespace` to run both.
    - code: job-empty
      status: [422]
      advice: The job has no module. Add a document of kind `weir.v1/module`.
    - code: module-digest
      status: [422]
      advice: A module has no digest. Upload it with `POST /v1/modules`, or use `weir deploy`.
    - code: no-such-module
      status: [422, 404]
      advice: >-
        The module is missing or corrupt; upload it again. [Unused modules](server.md#unused-modules) are removed.
        A GET returns 404.
    - code: pull-refused
      status: [422]
      advice: >-
        An [`oci://` module](../deploying.md#modules-in-a-registry) cannot be pulled. Check
        the reference and the module's `registry` settings.
    - code: registry-unavailable
      status: [503]
      advice: >-
        An OCI registry or its token service was unreachable, took over a minute, or returned 408, 429 or a 5xx
        status. Nothing was changed, so retry.
    - code: content-type
      status: [415]
      advice: >-
        The `Content-Type` is not supported. A job must be `application/json` or `application/yaml`.
    - code: module-empty
      status: [422]
      advice: The upload is empty.
    - code: module-not-wasm
      status: [422]
      advice: The upload is not a WASM module.
    - code: module-too-large
      status: [413]
      advice: >-
        The upload exceeds 64 MiB. A smaller one above the sandbox's 32 MiB limit gets
        `module-refused`.
    - code: upload-interrupted
      status: [400]
      advice: The upload was truncated or took more than a minute.
    - code: module-refused
      status: [422]
      advice: >-
        The sandbox rejected the module, or this machine cannot load it. The detail starts with a
        [code](sandbox.md#what-is-refused-at-deploy) such as `forbidden-import`.
    - code: state-incompatible
      status: [409]
      advice: The stored state does not fit the request.
      causes:
        - titles:
            - state type changed
            - the savepoint has incompatible state types
          advice: >-
            The version [changes a state's type](../state.md#changing-state). Keep the type, migrate
            the values, or delete the job with its state.
        - titles:
            - number of key groups changed
          advice: A change of `keyGroups` [needs a savepoint](savepoints.md#changing-key-groups).
        - titles:
            - too many key groups for the broadcast state
          advice: >-
            Lower `keyGroups` to the number in the detail, or remove entries and take another
            savepoint.
        - titles:
            - the state needs edition 2
          advice: >-
            Edition 1 would misread stored values. See [going back to edition
            1](compatibility.md#going-back-to-edition-1).
        - titles:
            - cannot change only some values of an unmigrated key
          advice: >-
            An import or a restore of keys [conflicts with a migration](import.md#migrations).
            Migrate the key first, or also replace the states in the detail.
        - titles:
            - the running version cannot read the earlier state
          advice: >-
            The state was migrated or dropped after the restore point. Choose a later point, name
            the other states with `--state`, or deploy a version that has the migration.
        - titles:
            - the numbers of key groups differ
          advice: Compare two checkpoints or savepoints with the same `keyGroups`.
    - code: offsets-undecided
      status: [409]
      advice: >-
        A job with state would [read input again](module-yaml.md#offsets). Add `keepOffsetsOf` or
        `ignoreOffsetsOf` to the ingress, as the detail shows.
    - code: other-cluster
      status: [409]
      advice: >-
        The job's offsets or output belong to another Kafka cluster than the one that it would reach.
        Correct the address, or [move the job](kafka.md#another-cluster) as the detail shows.
    - code: cannot-move
      status: [409]
      advice: >-
        The choice does not cover the [move](kafka.md#another-cluster), for example because a partition has no valid offset,
        or the old cluster does not take the pending output. The detail says what to change.
    - code: state-loss
      status: [409]
      advice: >-
        The version would [lose stored values or pending messages](../state.md#changing-state),
        which `deploymentPlan.losses` lists. Keep or migrate them, or
        [accept each loss by name](../state.md#accepting-a-loss).
    - code: state-unchecked
      status: [503]
      advice: >-
        The state or the module could not be read, so the version was not checked for lost data. Try
        again. To switch without the check, [accept](../state.md#accepting-a-loss) `unchecked state`.
    - code: workflow-incompatible
      status: [409]
      advice: >-
        Unfinished workflow runs could not continue. With `--allow-incompatible-workflows`, they
        pause instead.
      causes:
        - titles:
            - incompatible workflow change
          advice: >-
            A run could [neither move to the version nor stay on its
            code](workflow-rules.md#the-check-before-a-deployment). Add the change as a new workflow
            version, or let the runs finish.
        - titles:
            - the code of workflow runs is missing
          advice: >-
            A savepoint's runs need modules that this cluster lacks. Upload each with `POST
            /v1/modules`.
    - code: workflow-runs-behind
      status: [409]
      advice: >-
        The job adds `compatibility` while runs have yet to move to its running version. [Choose
        their code](workflow-rules.md#adding-compatibility) with `workflows.runsBehind`.
    - code: workflow-unchecked
      status: [503]
      advice: >-
        The journals or the module could not be read, so the runs were not replayed. Try again, or
        use `--allow-incompatible-workflows`.
    - code: job-incompatible
      status: [409]
      advice: The new version is incompatible with the job; see the detail.
    - code: job-too-old
      status: [409]
      advice: >-
        The job has used all function or state IDs over its versions. Deploy it under a new name.
    - code: function-taken
      status: [409]
      advice: >-
        Another job in the namespace has this function type; `subject` names that job. Deploy to
        another namespace, rename the function, or delete that job. If it reads PostgreSQL, [move
        it](postgres-ingress.md#savepoints) before you delete it. During a deployment or rollback, a
        job holds the functions of both versions. A failed first deployment can also keep its
        functions; deploy that job again, then delete it.
    - code: unknown-topic
      status: [422]
      advice: >-
        The topic in `subject` does not exist. Create it, or set `create: true`.
    - code: service-credentials
      status: [422]
      advice: >-
        The server cannot resolve a [secret](server.md#secrets) in the headers of a
        [service](../services.md#declaring-a-service). Set it on every server process.
    - code: secret-unavailable
      status: [422]
      advice: >-
        The server cannot resolve one of the job's [secrets](server.md#secrets-in-functions). Set it
        on every server process.
    - code: endpoint-unusable
      status: [422]
      advice: >-
        The server cannot use an [endpoint](remote-functions.md#endpoints), for example because a
        TLS file is unreadable.
    - code: kafka-credentials
      status: [422]
      advice: >-
        A password, token or client secret was [rejected](kafka.md#authentication), or the server
        cannot resolve a [secret](server.md#secrets).
    - code: kafka-connection
      status: [422]
      advice: >-
        The TLS or SASL settings do not match the broker's, a certificate is not accepted, or the
        OAuth endpoint or AWS credential source is unavailable. Fix `tls` and `sasl`, or the
        [server's settings](../storage.md#connecting-to-kafka) for `address: embedded`.
    - code: bad-cluster
      status: [422]
      advice: >-
        A Kafka setting is unusable. For example, a keystore password is wrong, or a certificate
        file is missing, not a regular file or larger than 1 MiB.
    - code: bad-connector
      status: [422, 503]
      advice: >-
        An [expression, file, stream or webhook secret](../inputs.md), a
        [schema](../inputs.md#avro-protobuf-and-other-formats), or a [PostgreSQL table or
        password](../postgres.md) is unusable.
    - code: bad-redis
      status: [422]
      advice: Redis does not meet the [requirements](server.md#redis-backend).
    - code: no-redis
      status: [409]
      advice: >-
        The job has `state.backend: redis`, but the server was started without `--redis`.
    - code: no-broker
      status: [409]
      advice: >-
        The job uses `address: embedded`, but the server has no default broker. Set an address in
        `module.yaml`, or start the server with `--kafka host:port`.
    - code: bad-upstream
      status: [422]
      advice: >-
        A job listed in [`after`](sources.md#running-jobs-in-order) does not exist in this
        namespace, is not bounded, or waits for this job. Deploy the upstream job first, or correct
        the list.
    - code: no-slots
      status: [429]
      advice: The cluster has no room for the job.
      causes:
        - titles:
            - not enough slots
          advice: >-
            Too few slots became free within 10 s (90 s with
            [autoscaling](../scaling.md#autoscaling-taskmanagers)). Lower the parallelism, stop
            another job, or raise `--slots`.
        - titles:
            - not enough memory
          advice: Stop a job, or add memory or a TaskManager.
    - code: quota-exceeded
      status: [429]
      advice: >-
        The change would raise the namespace's slots, functions, modules or memory above its
        [quota](../security.md#quotas).
    - code: broker-away
      status: [503]
      advice: >-
        A TaskManager could not reach one of the version's Kafka clusters within 10 s. Fix the
        address, or retry when the broker is back. A new or stopped job is accepted instead, and
        [waits](../debugging.md#stalled-jobs).
    - code: version-does-not-run
      status: [422]
      advice: >-
        The version failed on startup. The previous version restarts if it was running. A new job is
        removed. If `subject` is set, it names a TaskManager that was lost meanwhile, so deploy again.
    - code: parallelism
      status: [422]
      advice: >-
        The parallelism must be between 1 and the job's [number of key
        groups](savepoints.md#changing-key-groups).
    - code: precondition-failed
      status: [412]
      advice: >-
        The job's `ETag` does not satisfy [`If-Match` or
        `If-None-Match`](api.md#conditional-requests), and nothing was changed. Read the job's
        definition again, and repeat the change if it still applies.
    - code: precondition-invalid
      status: [400]
      advice: >-
        `If-Match` and `If-None-Match` take `*` or a list of tags, each in double quotes as in the
        `ETag` header.
    - code: idempotency-key-reused
      status: [422]
      advice: >-
        An earlier deployment of the job had this `Idempotency-Key`, and another body or other
        parameters. Use a new key for each deployment.
    - code: unknown-module
      status: [404]
      advice: >-
        The job has no module of this name, or several. The detail lists their files. To add a
        module, deploy the whole job.
    - code: no-yaml-form
      status: [406]
      advice: >-
        The job was deployed as JSON, with settings that module.yaml cannot express. Request its
        definition as `application/json`.
    - code: deploy-in-progress
      status: [409]
      advice: The request conflicts with another change to the job or the cluster.
      causes:
        - titles:
            - another change to this job is in progress
            - another deployment of this job is in progress
            - the job is being restored
          advice: Wait until that change has ended, and retry. `weir jobs JOB` shows its progress.
        - titles:
            - the job is stopping
            - the job is being canceled
          advice: >-
            Retry after the job has stopped, unless the detail says that your version has become the
            current one. A second rollback would then go back further.
        - titles:
            - the job changed during the request
            - the job changed during the restore
            - the job changed during the rollback
            - another deployment of this job came first
            - another JobManager has just created this job
          advice: >-
            Another request changed the job first. Check with `weir jobs JOB` that you still want
            your change, then repeat it.
        - titles:
            - the job was deleted during the deployment
          advice: Deploy again to create the job.
        - titles:
            - the attempt ended before the version took over
            - the job had to move while the version was being prepared
            - the job had to move while the version was waiting for slots
          advice: >-
            A restart or a move to another TaskManager interrupted the change. Check the job's
            version with `weir jobs JOB`, and deploy again.
        - titles:
            - a process of the cluster runs an older release
          advice: >-
            Retrying does not help until you finish the [rolling
            upgrade](../upgrading.md#rolling-upgrade). Nothing was changed.
        - titles:
            - another shadow of this job is being created
          advice: See `weir shadow status JOB`.

- text: |
    ## Jobs
  codes:
    - code: unknown-job
      status: [404]
      advice: No job has this name. Run `weir jobs`.
    - code: unknown-function
      status: [404]
      advice: The job has no such function.
    - code: job-running
      status: [409]
      advice: A running job cannot be deleted or resumed. To delete it, stop or cancel it first. A stop also gets this error if another request starts the job again.
    - code: job-owes-output
      status: [409]
      advice: >-
        The job's last checkpoint has unpublished output, so it cannot be deleted or saved to a
        savepoint. Run `weir resume` and `weir stop` to publish the output. If its destination is
        permanently gone, `weir cancel --discard-output` drops it.
    - code: no-shadow
      status: [404]
      advice: >-
        The job has no [shadow](../debugging.md#trying-a-version-on-live-input). Start one with
        `weir deploy --shadow`.
    - code: shadow-unsupported
      status: [422]
      advice: >-
        The job has remote functions or no Kafka ingress, or the two versions differ in their
        namespace or Kafka input.
    - code: shadow-outdated
      status: [409]
      advice: >-
        The job got another version after its shadow started. Run `weir deploy --shadow` again.
    - code: shadow-read-only
      status: [409]
      advice: >-
        `JOB~shadow` and `JOB~baseline` cannot be changed directly. Use `weir shadow`.
    - code: job-not-running
      status: [503]
      advice: >-
        The job cannot take the request now. Retry an invocation with the same `Idempotency-Key`, if
        any. `weir invoke` retries until `--timeout`.
      causes:
        - titles:
            - the job is not running
            - the job is changing state
            - the version with this function is not running
          advice: >-
            The job is starting, recovering or switching versions, for longer than the server can
            [hold an invocation](invocations.md#restarts-and-failovers). Retry when `weir jobs JOB`
            shows it running.
        - titles:
            - the job is replaying its input
          advice: >-
            The job was restored, and takes requests after its
            [replay](restore.md#replaying-kept-input). The request had no effect.
        - titles:
            - the job's access rules are unavailable
          advice: The server could not get the rules from the job. The request had no effect; retry.
        - titles:
            - the last checkpoint is not known
          advice: The job's checkpoints cannot be read. Check the checkpoint storage.
        - titles:
            - cannot delete dead letters
          advice: A TaskManager of the job runs an older release. Upgrade it.
    - code: job-loading
      status: [503]
      advice: >-
        The request waits for [reference data](sources.md#what-can-wait), and had no effect. `weir
        jobs` shows the progress. `weir invoke` retries until `--timeout`.
    - code: job-at-rest
      status: [503]
      advice: >-
        The job is paused, stopped or failed, and the call had no effect. The response has no
        `Retry-After`.
    - code: cannot-profile
      status: [409]
      advice: >-
        The job cannot be [profiled](../debugging.md#finding-slow-code) now: it is not running, has
        only remote functions, is already being profiled, or runs on older TaskManagers.
    - code: cannot-restore
      status: [409]
      advice: Nothing was changed. The detail names the cause.
      causes:
        - titles:
            - cannot restore the job
          advice: >-
            The job has no such [restore point](../undo.md), its files or modules cannot be read,
            or an ingress cannot return to it.
        - titles:
            - the report cannot be acknowledged yet
          advice: The replay is still running, a call is held, or the [report](restore.md#the-report) has just changed.
        - titles:
            - too many restore points
          advice: Delete some with `weir restore-points delete`, or use `restorePoints.every`.
    - code: cannot-set-offsets
      status: [409, 422]
      advice: Nothing was changed. The detail names the cause, and `weir offsets JOB` shows the partitions and their ranges.
    - code: no-older-version
      status: [409, 404]
      advice: >-
        There is no version to [roll back](../deploying.md#rolling-back) to, or the one you named is
        unknown or failed to start. A GET returns 404.
    - code: nothing-refused
      status: [409]
      advice: This output lane has no rejected record. Run `weir outbox list JOB`.
    - code: function-type
      status: [422]
      advice: The function type in the path is invalid.

- text: |
    ## State and SQL
  codes:
    - code: unknown-state
      status: [404]
      advice: The function has no such state.
    - code: unknown-key
      status: [404]
      advice: The key has none of the requested states, as of the checkpoint in the detail.
    - code: unknown-timer
      status: [404]
      advice: The timer has fired, or was canceled or moved. List the key's timers again.
    - code: unknown-call
      status: [404]
      advice: The call is not [held](service-calls.md#held-calls), or no longer. List the held calls again.
    - code: bad-decision
      status: [422]
      advice: The decision selects no held calls, its result or [file](service-calls.md#files-of-decisions) is invalid, or the job lacks the service. Correct it as the detail says.
    - code: bad-cursor
      status: [400]
      advice: The cursor is not from a key search. Start again without one.
    - code: too-many-watches
      status: [429]
      advice: >-
        The [limit of watched keys](../internals/timeline-capture.md#limits) is reached. Close a
        timeline and retry after 30 s.
    - code: state-in-use
      status: [409]
      advice: >-
        The running version declares this state. Deploy a version without it before [dropping
        it](state-rules.md#dropping-unused-state).
    - code: nothing-to-migrate
      status: [409]
      advice: >-
        The running version declares no [migration](../state.md#migrating-all-keys) for this
        function. If it was built with an older SDK, rebuild it.
    - code: several-states
      status: [406]
      advice: >-
        `Accept: application/octet-stream` needs a single state. Select one with `?state=`.
    - code: state-value
      status: [422]
      advice: The edit is not allowed.
      causes:
        - titles:
            - invalid value for this state
            - the value does not match the state's type
          advice: Send a value of the state's type.
        - titles:
            - the running version would lose data
          advice: >-
            The function [cannot decode a value, or would partly erase it](import.md#checks). Correct
            it, or use `--allow-unreadable`.
        - titles:
            - a map or a list cannot be set
            - only functions can change shared state
            - windows cannot be edited
          advice: Send a message to the function that makes the change.
        - titles:
            - cannot edit this state
          advice: >-
            The service of a [remote function](remote-functions.md#state-edits) did not report the
            state's type, or the value does not match it.
        - titles:
            - cannot restore a single state of a remote function
          advice: Restore all states of the key.
        - titles:
            - cannot edit this timer
            - invalid due time
          advice: >-
            See the rules for [timer edits](../internals/dashboard-api.md#timers). A timer must be
            due within 10 years.
    - code: import-invalid
      status: [422, 400]
      advice: >-
        The file has an invalid value, an unknown state or a repeated key at the given line and
        column; see the [formats](import.md#formats). 400 if the upload broke off. Nothing was
        changed.
    - code: state-too-large
      status: [422]
      advice: >-
        The key's states exceed 32 MiB as text. Read them singly with `--committed --state`, or
        export them.
    - code: edit-not-recorded
      status: [503]
      advice: >-
        The edit could not be written to the job's [events](../monitoring.md#job-events), so it was
        not applied. Check the server log and the checkpoint storage, then retry.
    - code: edit-in-doubt
      status: [504]
      advice: >-
        The job restarted, or committed no checkpoint within 10 s. The edit may still take effect;
        read the state before repeating it.
    - code: key-erased
      status: [410]
      advice: >-
        A key that the request reached was [erased](../editing-keys.md#erasing-a-key). The request may
        have run before that, and does not run again with the same `Idempotency-Key`.
    - code: message-dropped
      status: [410]
      advice: >-
        The request, or a message that it caused, was [dropped](pending-messages.md#who-gets-an-error). It does not
        run again with the same `Idempotency-Key`.
    - code: bad-message-selection
      status: [400]
      advice: A drop needs a [selection](pending-messages.md#selecting-messages) or `all`, and a function must be one of the job.
    - code: purge-incomplete
      status: [409]
      advice: >-
        The keys are erased, but older files still have their bytes. Wait for the query, savepoint
        or deployment that uses them, and repeat the [purge](erasure.md#purge).
    - code: no-commit
      status: [504]
      advice: >-
        A state read waits for the next checkpoint, and none was committed within 10 s. Use
        `--committed`, shorten `checkpoints.interval`, or check `weir jobs JOB`. `weir messages drop`
        waits for a minute, and has dropped nothing.
    - code: sql-invalid
      status: [400]
      advice: >-
        The [query](sql.md) or a parameter is wrong, or the statement is not one `SELECT`. `weir sql
        JOB` lists the tables.
    - code: sql-limit
      status: [422]
      advice: >-
        The query exceeded the [limit](limits.md#sql) in the detail, or could not read all dead
        letters from Kafka.
    - code: sql-busy
      status: [429]
      advice: Too many queries are running. Retry later.

- text: |
    ## Checkpoints and savepoints
  codes:
    - code: no-checkpoint
      status: [409]
      advice: The job has no checkpoint, or its manifest log is unreadable. See `weir jobs JOB`.
    - code: unknown-checkpoint
      status: [404]
      advice: >-
        The checkpoint is not retained, or was deleted during the read. Run `weir checkpoints list
        JOB`.
    - code: unknown-savepoint
      status: [404]
      advice: No savepoint has this name. Run `weir savepoints list`.
    - code: job-exists
      status: [409]
      advice: >-
        A savepoint can only start a new job. Run `weir stop` and `weir delete` first; savepoints
        are kept.
    - code: savepoint-name
      status: [422]
      advice: >-
        Use up to 250 letters, digits, `.`, `_` and `-`, starting with a letter or digit. The name
        cannot be a number.
    - code: savepoint-exists
      status: [409]
      advice: >-
        The name is taken, possibly by an incomplete savepoint. Choose another or delete it. `weir
        stop` leaves the job running, unless a [copy](savepoints.md#copying-between-storages) took
        the name while the savepoint was being written.
    - code: savepoint-in-progress
      status: [409]
      advice: >-
        Another operation is using the savepoint, the job is already creating one, or a new leader
        is cleaning up. Check `weir savepoints list` and retry.
    - code: savepoint-in-use
      status: [409]
      advice: >-
        A job that started from the savepoint still needs its files. You can delete it about 64
        checkpoints later.
    - code: savepoint-failed
      status: [503]
      advice: >-
        The storage failed, or the job's output could not be published: create another
        savepoint. Or the job is replaying kept input: let the replay end. The error says
        whether `weir stop --savepoint` has stopped the job.
    - code: savepoint-not-made
      status: [504]
      advice: >-
        `weir stop --savepoint` gave up because the job failed or is waiting for a broker. It may
        still stop; then run `weir savepoints create JOB`.
    - code: savepoint-incomplete
      status: [409]
      advice: A savepoint that failed or is in progress cannot be restored or verified.
    - code: savepoint-damaged
      status: [409]
      advice: The file in the detail is missing or corrupt. Restore it, or delete the savepoint.
    - code: savepoint-of-another-job
      status: [409]
      advice: |
        The savepoint does not match the job:

        - It has extra functions or ingresses. [Accept their loss](savepoints.md#restoring) to skip them.
        - It has at-least-once output for a Kafka cluster that the job lacks. Add the cluster, or use a savepoint from `weir stop --savepoint`.
        - A state query named an unrelated job. Name the savepoint's own job, or use `weir sql --savepoint`.

- text: |
    ## Backups
  codes:
    - code: backup-storage
      status: [422]
      advice: >-
        The [location](backups.md#storage-and-schedule) is missing or cannot be opened. A directory
        must be on the leading JobManager's host.
    - code: backup-name
      status: [409, 422]
      advice: The name is taken or invalid. Choose another, or omit it.
    - code: unknown-backup
      status: [404]
      advice: Check the name and `--storage` with `weir backups list`.
    - code: backup-failed
      status: [503]
      advice: >-
        A backup or a restore was interrupted, and harmed nothing. Fix the cause in the detail, and
        repeat the command.
    - code: backup-damaged
      status: [409]
      advice: The backup is unfinished, or the file in the detail is missing or corrupt. Use another one.
    - code: backup-not-restorable
      status: [409]
      advice: >-
        The backup lacks what you selected, or another job has a name or function that it needs.
        Nothing was changed.
    - code: restore-unconfirmed
      status: [409, 422]
      advice: >-
        A [restored job](backups.md#restored-jobs) starts only with `--original-gone`, and with
        the flags that the detail names for lost input, a new snapshot or repeated calls. Other jobs
        take none of these.
    - code: backups-unlisted
      status: [503]
      advice: >-
        This installation has never been able to list `--backup-storage`, so it cannot tell a new job
        from a [lost one](../gitops.md#recovering-a-lost-cluster). Repair the storage.
    - code: job-not-lost
      status: [409]
      advice: >-
        `weir backups start-empty` takes the `NAME@NAMESPACE` of a job that this installation has
        never had, and that a backup of another one lists.

- text: |
    ## Dead letters
  codes:
    - code: no-such-letter
      status: [404]
      advice: >-
        A dead letter ID is unknown, deleted or expired, so nothing was changed. Run `weir dlq list
        JOB`.
    - code: letter-unfit
      status: [409]
      advice: >-
        A dead letter's record is still invalid, its value was not kept, its claims are not signed,
        or it is a piece of a window. Nothing was redriven. `weir dlq list JOB` shows why.
    - code: share-used-up
      status: [429]
      advice: >-
        The user holds too much of a [shared store](end-users.md#shared-limits), and the request had
        no effect. Redrive or delete the dead letters, restore the service, or raise the state
        quota.
    - code: dead-letters-full
      status: [503]
      advice: >-
        The job is at its [limit of stored dead letters](diagnostics.md#in-the-checkpoint), so the
        request did not run. Redrive or delete them.
    - code: dropped-late
      status: [409]
      advice: A [redriven](diagnostics.md#redriving) message's window has expired.
    - code: firing-superseded
      status: [409]
      advice: A later firing has replaced a [redriven](diagnostics.md#redriving) one.

- text: |
    ## Access
  codes:
    - code: unauthenticated
      status: [401]
      advice: >-
        The token is missing, malformed, expired or revoked. See [authentication](../security.md).
    - code: forbidden
      status: [403]
      advice: >-
        Your [role](../security.md#roles) or the [namespace policy](../security.md#policies) does
        not allow this. Check `weir whoami` and `weir policy show`. For an invocation, also check
        the job's [rules](../browser-apps.md#rules) and `http.private`.
    - code: authentication-unavailable
      status: [503]
      advice: The server cannot reach the OIDC provider or the stored tokens. See its log.
    - code: authentication-off
      status: [409]
      advice: Tokens, policies and the audit log need `--admin-token-file`.
    - code: access-invalid
      status: [422]
      advice: A token or policy has an invalid value.
    - code: token-exists
      status: [409]
      advice: The namespace has a token with this name. Revoke it first.
    - code: unknown-token
      status: [404]
      advice: See `weir token list`.
    - code: audit-unavailable
      status: [503]
      advice: >-
        The audit entry could not be stored, so nothing was changed. Check the checkpoint storage.

- text: |
    ## The server
  codes:
    - code: starting
      status: [503]
      advice: >-
        The server is loading its jobs, or the earlier code of a workflow run that you query. Retry
        shortly; `weir invoke` does so until `--timeout`.
    - code: stopping
      status: [503]
      advice: The server is shutting down. A request in progress may have taken effect.
    - code: leader-lost
      status: [503]
      advice: >-
        A standby JobManager lost its connection to the leader. The request may have taken effect.
    - code: not-leader
      status: [503]
      advice: >-
        Retry in a few seconds, or use the leader's address from the detail. A loopback address
        works only on the leader's host.
      causes:
        - titles:
            - this JobManager is not the leader
          advice: This standby cannot forward the request, which had no effect.
        - titles:
            - this JobManager is no longer the leader
          advice: A command may have taken effect. Check the job before you repeat it.
    - code: not-ready
      status: [503]
      advice: >-
        `/readyz` returns this during startup and shutdown, on a standby, and on a [host with a
        fault](failover.md#hosts-with-faults).
    - code: not-enough-memory
      status: [503]
      advice: >-
        A request's body, a query or a row of an import does not fit its namespace's share of the
        [memory budget](capacity.md#memory-budget), and nothing was changed. Send fewer at a time,
        split the input, or give the process more memory.
    - code: timeout
      status: [504]
      advice: >-
        The request exceeded its [time limit](limits.md#control-api) and may still take effect.
        Check the job before retrying.
    - code: no-such-route
      status: [404]
      advice: The server does not have this route.
      causes:
        - titles:
            - no such route
          advice: See the [API](api.md).
        - titles:
            - no test tokens
          advice: Only `weir dev` issues test tokens. Get a token from the job's issuer.
    - code: damaged
      status: [500]
      advice: >-
        The checkpoint file in the detail is missing or corrupt. The job stays down until you
        [recover it](diagnostics.md#corrupt-checkpoint).
    - code: internal
      status: [500]
      advice: Any other error, such as a disk or broker failure. See the server log.

- text: |
    ## Why a job does not run

    `weir jobs JOB` shows what a job is [waiting for](../debugging.md#stalled-jobs), and its last error. After the errors below, a job stays `failed`: fix the cause, then run `weir restart JOB`.

    | Last error | Cause | Fix |
    |---|---|---|
    | `topic is gone or was re-created` | An input topic was deleted or replaced. | Deploy without it, or create it and run the `weir offsets set` command in the error. |
    | `position is outside of the log` | Retention or truncation removed unread records. | Run the `weir offsets set` command in the error, and raise the retention. |
    | `credentials are refused` | Authentication failed, an [ACL](kafka.md#acls) is missing, or a secret is unreadable. | Fix the credentials or ACL. A job that has run before first follows its restart strategy. |
    | `lane marker does not fit the manifest` | `weir-markers` was deleted or is not compacted, or the checkpoint storage is an older copy. | [Start a new job from its savepoint](backups.md#restoring-the-copy). Later output is published again. |
    | `the database has lost commits` | PostgreSQL was restored or failed over. | [Recover it, or accept the loss](postgres-egress.md#lost-commits). |
    | `damaged`, `file does not exist` | A checkpoint file is corrupt or missing. | [Recover it](diagnostics.md#corrupt-checkpoint). |
    | `module file … is damaged`, `module is not stored` | A module file is corrupt or missing. | Deploy again. |
    | `written by a newer version of weir` | The storage format is too new. | Run the newer version. |
    | `policy for such records is fail` | An input record is invalid, or its key or value is too large. | Change the ingress's `invalid` policy. |
    | `unreadable input` | An input file is unusable, or Redis is older than 7. | Repair the file, or upgrade Redis. |
    | `start position is not valid` | `startupPosition` or `bounded` cannot be resolved. | Correct the setting. |
    | `has unsent at-least-once output`, `has … unpublished outboxes` | The version removed a Kafka cluster that has pending output. | Roll back, wait until it is sent, and deploy again. |
    | `not enough memory` | The job has outgrown the process's [memory](../scaling.md#memory). | Use the disk backend, or give the process more memory. |
    | `state is full` | The state exceeds a [backend limit](../storage.md#state-backends). | For a task, raise the parallelism or use the disk backend. For a key group, raise `keyGroups`. |
    | `has spilled more than … bytes of messages to disk` | Functions send more messages than they consume. | Fix the cycle. |
    | `dead letter … topic …` | The dead-letter topic is missing, or rejects even a letter without its value. | Create it, or raise its `max.message.bytes`. |

    [Setting offsets](offsets.md) keeps the state. For a source other than Kafka, give the ingress a new `id` and [`ignoreOffsetsOf`](module-yaml.md#offsets).

    A [rejected record](diagnostics.md#rejected-output-record) suspends the job. Other errors trigger its restart strategy.
