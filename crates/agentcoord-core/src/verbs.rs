//! The table of all verbs. The state machine's dispatch, the Lua script library and `docs/internals/verbs.md` are all
//! generated from it.

/// Passes every verb to a macro, as `noun/verb: Request`. The request type lives in the noun's module, the Rust rule is
/// `machine::noun::verb`, and the script is `lua/noun/verb.lua`.
///
/// Redis only refuses the verbs marked `(adds_content)` when it's out of memory. The others deal with the work that's
/// already there, and are how that work gets finished and deleted.
macro_rules! with_all_verbs {
    ($then:ident) => {
        $then! {
            agent/register: RegisterAgent,
            agent/heartbeat: SendHeartbeat,
            agent/update: UpdateAgent,
            agent/deregister: Deregister,
            agent/evict: EvictAgent,
            agent/leave: LeaveAgent,
            agent/tick: Tick,
            lock/acquire: AcquireLock,
            lock/wait: WaitLock,
            lock/confirm: ConfirmLock,
            lock/renew: RenewLock,
            lock/release: ReleaseLock,
            lock/withdraw: WithdrawLock,
            lock/revoke: RevokeLock,
            task/create: CreateTaskBatch (adds_content),
            task/update: UpdateTask (adds_content),
            task/edit: EditTask (adds_content),
            task/claim: ClaimTask,
            task/confirm: ConfirmTask,
            task/withdraw: WithdrawTask,
            task/start: StartTask,
            task/progress: ProgressTask,
            task/extend: ExtendTask,
            task/complete: CompleteTask,
            task/fail: FailTask,
            task/turn: TurnTasks,
            task/release: ReleaseTask,
            task/snooze: SnoozeTask,
            task/wake: WakeTask,
            task/pause: PauseTasks,
            task/resume: ResumeTasks,
            task/sweep: SweepTasks,
            task/assign: AssignTask,
            task/delegate: DelegateTask,
            task/settle: SettleTask,
            task/cancel: CancelTask,
            task/redrive: RedriveTask,
            board/open: OpenThread (adds_content),
            board/post: PostMessage (adds_content),
            board/update: UpdateThread,
            board/read: ReadInbox,
            board/inherit: InheritInboxes,
            approval/request: RequestApproval (adds_content),
            approval/vote: CastVote,
            approval/cancel: CancelApproval,
            approval/consume: ConsumeApproval,
            workflow/save: SaveTimedStep,
            workflow/ask: AskApproval (adds_content),
            workflow/spawn: SpawnBatch (adds_content),
            workflow/park: ParkTask,
            workflow/send: SendToTask (adds_content),
            workflow/log: SaveCallLog,
            workflow/restart: RestartTask,
            workflow/redo: RedoStep,
            audit/append: AppendAudit (adds_content),
            audit/seal: SealAudit,
            history/record: RecordOutcome,
            history/prune: PruneHistory,
            history/erase: EraseRecord,
            request/void: VoidRequest,
        }
    };
}
pub(crate) use with_all_verbs;
