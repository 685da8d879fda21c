//! Runs the scenarios for the simulator's own models and checks.

use tanda_sim::costs::self_tests as costs;
use tanda_sim::differential::self_tests as differential;
use tanda_sim::self_tests::{amqp, checks, linearizable};

macro_rules! tests {
    ($($module:ident::$name:ident,)*) => {
        $(#[test]
        fn $name() {
            $module::$name();
        })*
    };
}

tests! {
    amqp::a_rejection_acts_in_the_queue_of_its_own_delivery,
    amqp::the_last_consumer_may_end_after_a_declaration_that_is_confirmed_later,
    amqp::a_cancellation_without_a_leader_may_leave_an_auto_delete_queue,
    amqp::a_refusal_for_lack_of_room_may_requeue_the_messages_of_its_connection,
    amqp::an_owners_reply_may_arrive_after_its_queue_was_seen_to_expire,
    amqp::a_get_may_overtake_the_deletion_of_its_queue,
    amqp::a_delivery_before_a_power_loss_may_use_up_the_delivery_limit,
    amqp::a_delivery_may_be_overtaken_if_its_channel_may_have_closed,
    amqp::an_unread_delivery_may_use_up_the_delivery_limit,
    checks::a_cluster_must_be_fair_only_to_messages_that_are_ready_when_the_drain_begins,
    checks::a_key_that_was_held_back_catches_up_once_and_by_32_turns_at_most,
    checks::only_separating_the_tenants_keys_excuses_a_key_that_finds_no_job,
    checks::only_a_later_message_of_its_group_explains_a_debounced_one,
    checks::a_check_needs_both_a_count_and_a_share,
    checks::every_changeable_setting_is_drawn_with_valid_values,
    checks::the_order_of_responses_does_not_change_the_end_of_a_lease,
    checks::replicas_may_differ_only_in_the_dead_letters_of_refused_publishes,
    checks::each_group_may_exceed_a_connections_budget_by_one_get,
    checks::a_move_extends_a_deduplication_window_by_its_duration,
    checks::dead_letters_may_wait_only_for_a_restricted_target_with_ready_messages,
    checks::an_idle_backup_may_fail_once_if_a_leadership_or_a_replica_moves_meanwhile,
    checks::only_another_settlement_of_its_millisecond_excuses_a_late_one,
    costs::a_job_is_dead_lettered_only_above_a_shared_limit,
    costs::a_job_above_only_another_queues_limit_must_wait,
    costs::a_job_above_the_limit_is_delivered_only_from_its_tenants_own_bucket,
    costs::a_bucket_may_stay_unused_only_if_its_jobs_exceed_a_shared_limit,
    linearizable::a_write_with_an_unknown_outcome_takes_effect_at_most_once,
    linearizable::only_a_read_that_overlaps_a_write_may_miss_it,
    linearizable::a_refused_write_is_never_read,
    differential::the_order_of_letters_may_differ_only_if_they_evict_and_can_fill_a_key,
    differential::the_trial_after_a_cooldown_may_differ_only_among_letters_of_different_priorities,
    differential::deduplication_keys_may_differ_only_if_several_letters_arrive_and_evict,
    differential::letters_for_several_full_keys_race_when_their_target_gains_room,
}
