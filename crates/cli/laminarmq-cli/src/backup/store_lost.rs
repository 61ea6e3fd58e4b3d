//! `laminarmq backup restart --store-lost`: discards the tiers whose objects are lost, by turning tiering off and on again.

use laminarmq_client::Client;
use laminarmq_control::backup::BackupReport;
use laminarmq_text::failure::Failure;
use laminarmq_text::output;
use laminarmq_text::output::page::Page;

use crate::tiering::end;

/// Returns the tiered topics, and adds their losses to the plan.
pub(super) async fn plan(
    client: &Client,
    report: &BackupReport,
    plan: &mut Page,
) -> Result<Vec<String>, Failure> {
    if !report.has_sign_of_loss {
        return Err(Failure::failed("the store is not lost, as far as the brokers know")
            .hint("they must reach the empty store first: run `laminarmq backup now`, and repeat the command"));
    }
    for error in report.error.iter().chain(&report.upkeep_error) {
        plan.line(format_args!("the brokers report: {error}"));
    }
    let mut tiered = Vec::new();
    for topic in client.topics().await? {
        let settings = client.topic_settings(&topic.name).await?;
        if end::is_enabled(&settings.unwrap_or_default()) {
            let losses = end::losses(client, &topic.name).await?;
            plan.line(format_args!("`{}` loses {losses}", topic.name));
            tiered.push(topic.name);
        }
    }
    Ok(tiered)
}

/// Runs `work` while these topics have no tier. Afterwards they are tiered again, also after a failure.
pub(super) async fn without_tiers<T>(
    client: &Client,
    topics: &[String],
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    if !topics.is_empty() {
        output::note(
            "turning tiering off for a moment; if this command is interrupted, set remote.storage.enable=true for these topics again",
        );
    }
    let result = async {
        for topic in topics {
            end::turn_off(client, topic).await?;
        }
        for topic in topics {
            if !end::is_deleted_in_time(client, topic).await {
                return Err(Failure::failed(format_args!(
                    "not all partitions of `{topic}` have deleted their tiers, so no new history was begun"
                ))
                .hint("see `laminarmq cluster health`, and repeat the command"));
            }
        }
        work.await
    };
    let mut result = result.await;
    for topic in topics {
        if let Err(error) = end::turn_on(client, topic).await {
            let failure = Failure::failed(format_args!(
                "cannot turn tiering on again for `{topic}`: {error}"
            ));
            result = Err(failure.hint("set remote.storage.enable=true for each topic of the plan"));
        }
    }
    result
}
