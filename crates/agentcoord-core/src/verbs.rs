//! The table of all verbs. The state machine's dispatch, the Lua script library and `docs/internals/verbs.md` are all
//! generated from it.

/// Passes every verb to a macro, as `noun/verb: Request`. The request type lives in the noun's module, the Rust rule is
/// `machine::noun::verb`, and the script is `lua/noun/verb.lua`.
///
/// Verbs marked `(allow_oom)` can run even when Redis is out of memory, so that releasing something never fails for
/// that reason.
macro_rules! with_all_verbs {
    ($then:ident) => {
        $then! {
            agent/register: RegisterAgent,
            agent/heartbeat: Heartbeat (allow_oom),
            agent/update: UpdateAgent,
            agent/deregister: Deregister (allow_oom),
            agent/evict: EvictAgent (allow_oom),
            agent/leave: LeaveAgent,
            agent/tick: Tick (allow_oom),
            lock/acquire: AcquireLock,
            lock/wait: WaitLock,
            lock/confirm: ConfirmLock,
            lock/renew: RenewLock,
            lock/release: ReleaseLock (allow_oom),
            lock/withdraw: WithdrawLock (allow_oom),
            lock/revoke: RevokeLock (allow_oom),
            task/create: CreateTasks,
            task/update: UpdateTask,
            task/edit: EditTask,
            task/claim: ClaimTask,
            task/confirm: ConfirmTask,
            task/withdraw: WithdrawTask (allow_oom),
            task/start: StartTask,
            task/progress: ProgressTask,
            task/extend: ExtendTask,
            task/complete: CompleteTask (allow_oom),
            task/fail: FailTask (allow_oom),
            task/turn: TurnTasks (allow_oom),
            task/release: ReleaseTask (allow_oom),
            task/snooze: SnoozeTask (allow_oom),
            task/assign: AssignTask,
            task/delegate: DelegateTask (allow_oom),
            task/settle: SettleTask,
            task/cancel: CancelTask,
            task/redrive: RedriveTask,
            board/open: OpenThread,
            board/post: PostMessage,
            board/update: UpdateThread,
            board/read: ReadInbox,
            approval/request: RequestApproval,
            approval/vote: CastVote,
            approval/cancel: CancelApproval,
            approval/consume: ConsumeApproval,
            audit/append: AppendAudit,
            audit/seal: SealAudit,
            history/record: RecordOutcome,
            history/prune: PruneHistory (allow_oom),
            request/void: VoidRequest,
        }
    };
}
pub(crate) use with_all_verbs;
