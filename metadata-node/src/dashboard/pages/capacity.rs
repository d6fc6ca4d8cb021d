//! The handlers of the pages about capacity and plans.

use std::time::Duration;

use axum::extract::{RawQuery, State};
use axum::http::StatusCode;
use axum::response::Html;
use wmall_dashboard::{capacity_page, plan_page};
use wmall_insight::scenario::Scenario;
use wmall_proto::insight::InsightQuery;

use super::{DashboardState, ErrorPage, PageResult, RequestCredentials, display_name};

const PLAN_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) async fn serve_capacity_page(
    State(dashboard): DashboardState,
    visitor: RequestCredentials,
) -> PageResult {
    let reader = display_name(&dashboard.authenticate(&visitor)?);
    let seen = dashboard.latest_status().await?;
    Ok(Html(capacity_page(
        dashboard.page_head(&seen, &reader),
        &seen.usage,
        &seen.history.records,
    )))
}

pub(super) async fn serve_plan_page(
    State(dashboard): DashboardState,
    RawQuery(query): RawQuery,
    visitor: RequestCredentials,
) -> Result<(StatusCode, Html<String>), ErrorPage> {
    let reader = display_name(&dashboard.authenticate(&visitor)?);
    let seen = dashboard.latest_status().await?;

    let fields =
        Vec::from_iter(form_urlencoded::parse(query.unwrap_or_default().as_bytes()).into_owned());
    let mut scenario = Scenario::default();
    let parsed = fields
        .iter()
        .try_for_each(|(option, text)| scenario.set(option, text));
    if !scenario.moves.is_empty() {
        dashboard.authenticate_operator(&visitor)?;
    }

    let outcome = match parsed {
        Err(why) => Err(why),
        Ok(()) if scenario == Scenario::default() => Ok(None),
        Ok(()) => {
            let query = InsightQuery::Plan(serde_json::json!(scenario).to_string());
            dashboard
                .watch
                .fetch_leader_report(query, PLAN_TIMEOUT)
                .await
                .map_err(|error| error.reason)
        }
    };

    let status = if outcome.is_ok() {
        StatusCode::OK
    } else {
        StatusCode::UNPROCESSABLE_ENTITY
    };
    Ok((
        status,
        Html(plan_page(
            dashboard.page_head(&seen, &reader),
            &seen.usage,
            &fields,
            &outcome,
        )),
    ))
}
