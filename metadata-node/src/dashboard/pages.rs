//! HTTP routes and handlers of the dashboard.

mod capacity;

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;

use axum::extract::{ConnectInfo, FromRequestParts, Path, RawQuery, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::middleware::{Next, from_fn};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{Html, IntoResponse, Redirect, Response};
use axum::routing::get;
use wmall_client_light::ChainError;
use wmall_dashboard::{
    ChartRange, FileFacts, Head, LIVE_PATH, OverviewPageInput, SCRIPT, SCRIPT_PATH, STYLE,
    STYLE_PATH, block_page, bucket_page_with_snapshots, bucket_usage_page, file_page, message_page,
    network_page, node_page,
};
use wmall_insight::language::word;
use wmall_insight::survey::LeaderHealthReports;
use wmall_proto::chunk::ChunkView;
use wmall_proto::rpc::{CallKind, Query, QueryReply};
use wmall_proto::status::{ClusterStatus, NodeState};
use wmall_proto::{BucketName, DiskId, FileId, ObjectName, Role};
use wmall_runtime::Caller;
use wmall_runtime::clock::now_ms;
use wmall_state::QueryError;
use wmall_transport::Peer;

use super::sessions::SESSION_LIFETIME;
use super::snapshots::list_snapshots;
use super::watch::PolledStatus;
use super::{Dashboard, language};
use crate::leader::load_history::load_since;

/// Number of events on the overview page.
const EVENTS_ON_OVERVIEW: u32 = 20;
/// Number of entries per page of a listing.
const ENTRIES_PER_PAGE: u32 = 100;
/// Number of chunks per page of a file's details.
const CHUNKS_PER_PAGE: usize = 100;
/// Content security policy: no external resources, inline scripts or framing.
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; img-src data:; \
                      frame-ancestors 'none'; base-uri 'none'; form-action 'self'";

type DashboardState = State<Arc<Dashboard>>;
/// A rendered page, or an error page.
type PageResult = Result<Html<String>, ErrorPage>;

/// An error page that explains why the requested page is not shown.
struct ErrorPage(Box<Response>);

impl IntoResponse for ErrorPage {
    fn into_response(self) -> Response {
        *self.0
    }
}

/// The parts of an HTTP request that identify the user.
struct RequestCredentials {
    headers: HeaderMap,
    /// Identity from the browser's client certificate, if it presented one.
    certificate: Option<Peer>,
}

impl<S: Sync> FromRequestParts<S> for RequestCredentials {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        let caller = parts.extensions.get::<ConnectInfo<Caller>>();
        let presented = caller.and_then(|ConnectInfo(caller)| caller.certificate());
        Ok(Self {
            headers: parts.headers.clone(),
            certificate: presented.and_then(Peer::of_verified),
        })
    }
}

pub(super) fn router(dashboard: Arc<Dashboard>) -> axum::Router {
    axum::Router::new()
        .route("/", get(serve_overview_page))
        .route(LIVE_PATH, get(stream_overview_updates))
        .route("/nodes/{name}", get(serve_node_page))
        .route("/capacity", get(capacity::serve_capacity_page))
        .route("/plan", get(capacity::serve_plan_page))
        .route("/language/{tag}", get(language::set_language_cookie))
        .route("/network", get(serve_network_page))
        .route("/buckets", get(serve_bucket_list_page))
        .route("/buckets/{name}", get(serve_bucket_page))
        .route("/buckets/{name}/download", get(download))
        .route("/files/{id}", get(serve_file_page))
        .route("/blocks/{height}", get(serve_block_page))
        .route("/login", get(login))
        .route(
            STYLE_PATH,
            get(|| async { ([(header::CONTENT_TYPE, "text/css")], STYLE) }),
        )
        .route(
            SCRIPT_PATH,
            get(|| async { ([(header::CONTENT_TYPE, "text/javascript")], SCRIPT) }),
        )
        .layer(from_fn(async |request, next: Next| {
            let mut response = next.run(request).await;
            let headers = response.headers_mut();
            for (name, value) in [
                (header::CONTENT_SECURITY_POLICY, CONTENT_SECURITY_POLICY),
                (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
                (header::REFERRER_POLICY, "no-referrer"),
                (header::CACHE_CONTROL, "no-store"),
            ] {
                headers.insert(name, HeaderValue::from_static(value));
            }
            response
        }))
        .layer(from_fn(language::middleware))
        .with_state(dashboard)
}

fn error_page(status: StatusCode, title: &str, text: &str, command: &str) -> ErrorPage {
    ErrorPage(Box::new(
        (status, Html(message_page(word(title), word(text), command))).into_response(),
    ))
}

fn unreadable_metadata_page() -> ErrorPage {
    let text = "This node cannot read its metadata. Try the dashboard of another metadata node.";
    error_page(StatusCode::INTERNAL_SERVER_ERROR, "Failed", text, "")
}

fn not_found(what: &str) -> ErrorPage {
    error_page(
        StatusCode::NOT_FOUND,
        "Not found",
        &format!("There is no {what}."),
        "",
    )
}

impl Dashboard {
    /// Returns the session cookie's name. It includes the member name because browsers share cookies between
    /// the ports of a host.
    fn cookie_name(&self) -> String {
        format!("wmall-{}", self.member)
    }

    /// Authenticates the user by a client certificate of this cluster or by a session cookie.
    fn authenticate(&self, visitor: &RequestCredentials) -> Result<Peer, ErrorPage> {
        let topology = self.state.topology();
        let may_read = |peer: &&Peer| {
            peer.cluster == self.cluster
                && peer.role.may_call(CallKind::OpenDashboard)
                && !peer.is_revoked(&topology.revoked)
                && !peer.remaining(now_ms()).is_zero()
        };
        if let Some(peer) = visitor.certificate.as_ref().filter(may_read) {
            return Ok(peer.clone());
        }

        let cookie = language::cookie_value(&visitor.headers, &self.cookie_name());
        cookie.and_then(|cookie| self.sessions.session_user(cookie, &topology.revoked)).ok_or_else(|| {
            let text = "Sign in with a single-use link that is valid for a few minutes. To get one, run:";
            error_page(StatusCode::UNAUTHORIZED, "Sign in", text, "wmall dashboard")
        })
    }

    /// Authenticates the user and requires the operator role, which is needed to see buckets and files.
    fn authenticate_operator(&self, visitor: &RequestCredentials) -> Result<Peer, ErrorPage> {
        let reader = self.authenticate(visitor)?;
        let text =
            "Only operators can see buckets and files. Viewers can see the cluster's status.";
        let denied = || error_page(StatusCode::FORBIDDEN, "Access denied", text, "");
        if reader.role == Role::Admin {
            Ok(reader)
        } else {
            Err(denied())
        }
    }

    /// Returns the latest cluster status, or an error page if this node has never reached a leader.
    async fn latest_status(&self) -> Result<PolledStatus, ErrorPage> {
        let text = "This metadata node has not reached a leader since it started. Check that a majority of the \
             metadata nodes are running.";
        let none = || {
            error_page(
                StatusCode::SERVICE_UNAVAILABLE,
                "No leader",
                text,
                "wmall status",
            )
        };
        self.watch.refreshed_status().await.ok_or_else(none)
    }

    fn page_head<'a>(&'a self, seen: &'a PolledStatus, user: &'a str) -> Head<'a> {
        let age_ms = seen.at.elapsed().as_millis() as u64;
        Head {
            member: &self.member,
            user,
            status: &seen.survey.status,
            age_ms,
        }
    }

    /// Queries this member's local copy of the metadata. The set of unresponsive disks is taken from
    /// `status`, because only the leader tracks it.
    async fn query_local_metadata(
        &self,
        query: Query,
        status: &ClusterStatus,
    ) -> Result<QueryReply, ErrorPage> {
        let state = self.state.clone();
        let silent = unavailable_disks(status);
        let answered = wmall_tasks::blocking(move || state.query(&query, &silent)).await;
        match answered {
            Ok(Ok(reply)) => Ok(reply),
            Ok(Err(QueryError::Answer(error))) => Err(error_page(
                StatusCode::NOT_FOUND,
                "Not found",
                &error.reason,
                "",
            )),
            Ok(Err(QueryError::Store(_))) | Err(_) => Err(unreadable_metadata_page()),
        }
    }

    /// Returns the most recent events, newest first.
    async fn recent_events(&self, status: &ClusterStatus) -> Vec<wmall_proto::event::Event> {
        let last = self.state.counters().1.events;
        let first = last.saturating_sub(u64::from(EVENTS_ON_OVERVIEW)) + 1;
        match self
            .query_local_metadata(
                Query::AllEvents {
                    first,
                    limit: EVENTS_ON_OVERVIEW,
                },
                status,
            )
            .await
        {
            Ok(QueryReply::Events { mut events, .. }) => {
                events.reverse();
                events
            }
            _ => Vec::new(),
        }
    }

    /// Renders the overview with `show`, leaving out the details that only operators may see if
    /// `reader` is a viewer.
    async fn render_overview(
        &self,
        seen: &PolledStatus,
        reader: &Peer,
        range: ChartRange,
        show: fn(&OverviewPageInput<'_>) -> String,
    ) -> String {
        let events = self.recent_events(&seen.survey.status).await;
        let validators = match &self.chain {
            Some(chain) => Some(chain.validators().await),
            None => None,
        };

        let mut survey = LeaderHealthReports::clone(&seen.survey);
        if reader.role != Role::Admin {
            survey.upkeep = survey.upkeep.for_viewers();
            survey.work.endangered.clear();
            survey.work.space.hide_buckets();
        }

        let state = self.state.clone();
        let recent = survey.work.activity.clone();
        let since_ms = survey.status.now_ms.saturating_sub(range.span_ms());
        let activity = match range {
            ChartRange::Hour => recent,
            _ => wmall_tasks::blocking(move || load_since(&state, since_ms))
                .await
                .unwrap_or_default(),
        };

        show(&OverviewPageInput {
            head: self.page_head(seen, &display_name(reader)),
            survey: &survey,
            usage: &seen.usage,
            ratios: &Vec::from_iter(
                seen.history
                    .records
                    .iter()
                    .map(|record| (record.at_ms, record.ratio_ppm)),
            ),
            range,
            activity: &activity,
            gateways: &seen.gateway_traffic,
            events: &events,
            validators: validators.as_deref(),
            other_findings: &self.chain_findings().unwrap_or_default(),
        })
    }
}

/// Returns a user's name followed by the role, or only the name if the two are equal.
fn display_name(user: &Peer) -> String {
    let name = user.actor().name.to_string();
    let role = user.role.to_string();
    if name == role {
        name
    } else {
        format!("{name} ({role})")
    }
}

/// Returns the value of a parameter in a query string.
fn query_parameter(query: Option<&str>, name: &str) -> Option<String> {
    form_urlencoded::parse(query?.as_bytes())
        .find(|(key, _)| key == name)
        .map(|(_, value)| value.into())
}

/// Returns the disks that have failed, are quarantined, or are on a node that is not up.
fn unavailable_disks(status: &ClusterStatus) -> BTreeSet<DiskId> {
    let is_available = |node: &wmall_proto::status::NodeStatus,
                        disk: &wmall_proto::status::DiskStatus| {
        node.state == NodeState::Up && !disk.failed && !disk.quarantined
    };
    let disks = status
        .nodes
        .iter()
        .flat_map(|node| node.disks.iter().map(move |disk| (node, disk)));
    disks
        .filter(|(node, disk)| !is_available(node, disk))
        .map(|(_, disk)| disk.id)
        .collect()
}

async fn login(
    State(dashboard): DashboardState,
    RawQuery(query): RawQuery,
) -> Result<Response, ErrorPage> {
    let key = query
        .as_deref()
        .and_then(|query| query.strip_prefix("key="));
    let Some(cookie) = key.and_then(|key| dashboard.sessions.redeem_link(key)) else {
        let text = "This link has expired or was already used. To get a new one, run:";
        return Err(error_page(
            StatusCode::UNAUTHORIZED,
            "Sign in",
            text,
            "wmall dashboard",
        ));
    };

    let secure = if dashboard.config.url().starts_with("https:") {
        "; Secure"
    } else {
        ""
    };
    let name = dashboard.cookie_name();
    let seconds = SESSION_LIFETIME.as_secs();
    let cookie =
        format!("{name}={cookie}; Path=/; HttpOnly; SameSite=Lax; Max-Age={seconds}{secure}");
    Ok(([(header::SET_COOKIE, cookie)], Redirect::to("/")).into_response())
}

fn chart_range(query: Option<&str>) -> ChartRange {
    ChartRange::from_parameter(query_parameter(query, "range").as_deref())
}

async fn serve_overview_page(
    State(dashboard): DashboardState,
    RawQuery(query): RawQuery,
    visitor: RequestCredentials,
) -> PageResult {
    let reader = dashboard.authenticate(&visitor)?;
    let seen = dashboard.latest_status().await?;
    Ok(Html(
        dashboard
            .render_overview(&seen, &reader, chart_range(query.as_deref()), |page| {
                page.html()
            })
            .await,
    ))
}

/// Streams the sections of the overview page as server-sent events, once per status update.
async fn stream_overview_updates(
    State(dashboard): DashboardState,
    RawQuery(query): RawQuery,
    visitor: RequestCredentials,
) -> Result<Response, ErrorPage> {
    dashboard.authenticate(&visitor)?;

    let range = chart_range(query.as_deref());
    let seen = dashboard.watch.subscribe();
    let updates = futures_util::stream::unfold(
        (dashboard, visitor, seen),
        move |(dashboard, visitor, mut seen)| async move {
            loop {
                seen.changed().await.ok()?;
                // End the stream if the session has expired or the certificate has been revoked.
                let reader = dashboard.authenticate(&visitor).ok()?;
                let latest = seen.borrow_and_update().clone();
                if let Some(latest) = latest {
                    let rendering =
                        dashboard.render_overview(&latest, &reader, range, |page| page.sections());
                    let sections = language::with_language(
                        language::from_headers(&visitor.headers),
                        rendering,
                    )
                    .await;
                    // The data of a server-sent event cannot contain carriage returns.
                    let event = Event::default().data(sections.replace('\r', " "));
                    return Some((Ok::<_, Infallible>(event), (dashboard, visitor, seen)));
                }
            }
        },
    );

    Ok(Sse::new(updates)
        .keep_alive(KeepAlive::default())
        .into_response())
}

async fn serve_node_page(
    State(dashboard): DashboardState,
    Path(name): Path<String>,
    visitor: RequestCredentials,
) -> PageResult {
    let reader = display_name(&dashboard.authenticate(&visitor)?);
    let seen = dashboard.latest_status().await?;
    node_page(dashboard.page_head(&seen, &reader), &name)
        .map(Html)
        .ok_or_else(|| not_found("data node with this name"))
}

async fn serve_network_page(
    State(dashboard): DashboardState,
    visitor: RequestCredentials,
) -> PageResult {
    let reader = display_name(&dashboard.authenticate(&visitor)?);
    let seen = dashboard.latest_status().await?;

    let chain_network = dashboard
        .chain
        .as_ref()
        .map(|chain| chain.latest_network_status())
        .unwrap_or_default();
    let links = [
        seen.survey.network.between_sites(),
        chain_network.between_sites(),
    ]
    .concat();
    Ok(Html(network_page(
        dashboard.page_head(&seen, &reader),
        &links,
    )))
}

async fn serve_bucket_list_page(
    State(dashboard): DashboardState,
    RawQuery(query): RawQuery,
    visitor: RequestCredentials,
) -> PageResult {
    let reader = display_name(&dashboard.authenticate_operator(&visitor)?);
    let seen = dashboard.latest_status().await?;

    let after = query_parameter(query.as_deref(), "after").and_then(|name| name.parse().ok());
    let listed = dashboard
        .query_local_metadata(
            Query::Buckets {
                after,
                limit: ENTRIES_PER_PAGE,
            },
            &seen.survey.status,
        )
        .await?;
    let QueryReply::Buckets { buckets, more } = listed else {
        return Err(not_found("list of buckets"));
    };

    let source = dashboard.watch.source.clone();
    let Ok(Ok(buckets)) = wmall_tasks::blocking(move || source.bucket_usage(&buckets)).await else {
        return Err(unreadable_metadata_page());
    };

    Ok(Html(bucket_usage_page(
        dashboard.page_head(&seen, &reader),
        &buckets,
        more,
    )))
}

async fn serve_bucket_page(
    State(dashboard): DashboardState,
    Path(name): Path<String>,
    RawQuery(query): RawQuery,
    visitor: RequestCredentials,
) -> PageResult {
    let reader = display_name(&dashboard.authenticate_operator(&visitor)?);
    let seen = dashboard.latest_status().await?;

    let bucket = name
        .parse::<BucketName>()
        .map_err(|_| not_found("bucket with this name"))?;
    let after =
        query_parameter(query.as_deref(), "after").and_then(|name| ObjectName::new(name).ok());
    let prefix = query_parameter(query.as_deref(), "prefix").unwrap_or_default();

    let objects = Query::Objects {
        bucket: bucket.clone(),
        prefix: prefix.clone(),
        after,
        limit: ENTRIES_PER_PAGE,
    };
    let QueryReply::Objects { entries, more } = dashboard
        .query_local_metadata(objects, &seen.survey.status)
        .await?
    else {
        return Err(not_found("list of objects"));
    };

    let state = dashboard.state.clone();
    let snapshots = list_snapshots(
        state,
        &dashboard.identity_dir,
        bucket.clone(),
        prefix.clone(),
    )
    .await;

    Ok(Html(bucket_page_with_snapshots(
        dashboard.page_head(&seen, &reader),
        (&bucket, &prefix),
        (&entries, more),
        &snapshots,
        dashboard.config.store.is_some(),
    )))
}

async fn download(
    State(dashboard): DashboardState,
    Path(bucket): Path<String>,
    RawQuery(query): RawQuery,
    visitor: RequestCredentials,
) -> Result<Response, ErrorPage> {
    dashboard.authenticate_operator(&visitor)?;

    let store = dashboard
        .config
        .store
        .as_ref()
        .ok_or_else(|| not_found("`store` configured for this dashboard"))?;
    let name =
        query_parameter(query.as_deref(), "name").and_then(|name| ObjectName::new(name).ok());
    let (bucket, name) = bucket
        .parse()
        .ok()
        .zip(name)
        .ok_or_else(|| not_found("object with this name"))?;

    let failed = |why: String| {
        error_page(
            StatusCode::BAD_GATEWAY,
            "Cannot download",
            &why,
            "wmall get BUCKET/NAME",
        )
    };
    super::download::start_object_download(store, bucket, name)
        .await
        .map_err(failed)
}

async fn serve_file_page(
    State(dashboard): DashboardState,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
    visitor: RequestCredentials,
) -> PageResult {
    let reader = display_name(&dashboard.authenticate_operator(&visitor)?);
    let seen = dashboard.latest_status().await?;

    let id = id
        .parse::<FileId>()
        .map_err(|_| not_found("file with this CID"))?;
    let first = query_parameter(query.as_deref(), "first");
    let first = first.and_then(|first| first.parse().ok()).unwrap_or(0);
    let QueryReply::File(mut file) = dashboard
        .query_local_metadata(Query::File { id, first }, &seen.survey.status)
        .await?
    else {
        return Err(not_found("file with this CID"));
    };

    file.chunks.truncate(CHUNKS_PER_PAGE);
    let mut chunks: Vec<Option<ChunkView>> = Vec::new();
    for chunk in &file.chunks {
        let views = match dashboard
            .query_local_metadata(Query::Chunk(*chunk), &seen.survey.status)
            .await
        {
            Ok(QueryReply::Chunk(views)) => views,
            _ => Vec::new(),
        };
        chunks.push(
            views
                .into_iter()
                .find(|view| file.record.pools.contains(&view.pool)),
        );
    }

    Ok(Html(file_page(
        dashboard.page_head(&seen, &reader),
        &FileFacts {
            file: &file,
            chunks: &chunks,
        },
    )))
}

async fn serve_block_page(
    State(dashboard): DashboardState,
    Path(height): Path<u64>,
    visitor: RequestCredentials,
) -> PageResult {
    let reader = display_name(&dashboard.authenticate(&visitor)?);
    let seen = dashboard.latest_status().await?;

    let chain = dashboard
        .chain
        .as_ref()
        .ok_or_else(|| not_found("chain configured for this dashboard"))?;
    let block = chain
        .fetch_verified_block(height)
        .await
        .map_err(|error| match error {
            ChainError::NotFound(_) => not_found("final block at this height"),
            error => error_page(
                StatusCode::BAD_GATEWAY,
                "Cannot verify the block",
                &error.to_string(),
                "wmall chain status",
            ),
        })?;
    Ok(Html(block_page(
        dashboard.page_head(&seen, &reader),
        &block,
    )))
}
