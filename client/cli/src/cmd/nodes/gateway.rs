//! `wmall gateway`: initialises, checks and runs a gateway.

use std::path::PathBuf;

use wmall_gateway::{Config, ConfigFile};
use wmall_proto::Role;
use wmall_runtime::tls::{Tls, TlsFiles};

use super::join::{JoinArgs, JoiningNode, print_join_confirmation, write_config};
use super::node_config;
use super::role::{self, RoleCommand};
use super::show_config::show_config;
use crate::cmd::context::Context;
use crate::exit::Failure;

#[derive(Debug, clap::Args)]
#[command(
    mut_arg("listen", |arg| arg.help("Local address on which to serve S3 and HTTP")),
    mut_arg("advertise", |arg| arg.hide(true))
)]
pub(crate) struct GatewayJoinArgs {
    #[command(flatten)]
    join: JoinArgs,
    /// PEM file with the certificate chain for HTTPS.
    #[arg(long, requires = "tls_key", value_name = "FILE")]
    tls_certificate: Option<PathBuf>,
    /// PEM file with the private key for HTTPS.
    #[arg(long, requires = "tls_certificate", value_name = "FILE")]
    tls_key: Option<PathBuf>,
    /// Serve without TLS although --listen is not on loopback, for use behind a proxy that terminates TLS.
    #[arg(long)]
    allow_plain_http: bool,
}

async fn init_gateway(args: GatewayJoinArgs) -> Result<(), Failure> {
    if args.join.advertise.is_some() {
        return Err(Failure::usage("a gateway has no advertised address").hint("omit --advertise"));
    }

    let joining = JoiningNode::from_args(args.join, Role::Gateway)?;
    let absolute = |path: PathBuf| {
        std::path::absolute(path).map_err(|e| Failure::local("cannot resolve a TLS file", &e))
    };
    let tls = match args.tls_certificate.zip(args.tls_key) {
        Some((certificate, key)) => Some(TlsFiles {
            certificate: absolute(certificate)?,
            key: absolute(key)?,
            callers: None,
        }),
        None => None,
    };

    let config = Config {
        tls,
        allow_plain_http: args.allow_plain_http,
        ops: joining.ops.clone(),
        ..Config::new(
            joining.name.clone(),
            joining.listen,
            joining.token.addresses(),
        )
    };

    config.validate().map_err(|why| {
        Failure::usage(why).hint("pass --tls-certificate and --tls-key, or --allow-plain-http")
    })?;
    config
        .tls
        .clone()
        .map(Tls::new)
        .transpose()
        .map_err(Failure::usage)?;

    joining.ensure_identity().await?;
    let file = joining.dir.join("gateway.toml");
    write_config(&file, config.to_text())?;
    print_join_confirmation(&joining.name, "gateway", &file)
}

pub(crate) async fn run_gateway_command(
    context: &Context,
    command: RoleCommand<GatewayJoinArgs>,
) -> Result<(), Failure> {
    match command {
        RoleCommand::Init(args) => init_gateway(args).await,
        RoleCommand::ShowConfig => show_config::<ConfigFile>(context),
        RoleCommand::CheckConfig => {
            let file = context.node_config_path()?;
            node_config::report_config_check(
                file,
                "gateway",
                wmall_gateway::check(&Config::load(file)?)
                    .map(|()| true)
                    .map_err(|e| e as _),
            )
        }
        RoleCommand::Run { exit_with_parent } => {
            let file = context.node_config_path()?;
            let config = ConfigFile::load(file)?;
            role::start_logging(&config.log, &config.traces, "gateway", config.name.as_str());
            role::reload_on_hangup(file, config.clone(), ConfigFile::load)?;

            wmall_gateway::run_file(config, role::install_shutdown_handlers(exit_with_parent)?)
                .await
                .map_err(|e| Failure::node_stopped("gateway", &*e))
        }
    }
}
