//! Ends a run whose login is about to expire, or has. The API's refusals would look like an outage,
//! and Quorate needs the API to clean up.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Namespace;
use kube::{Api, Client};
use quorate_model::problem::Problem;
use quorate_observers::probe::time::from_api;
use quorate_remote::access::Access;
use quorate_remote::login::{self, TokenLogin};
use tokio::time::sleep;

const INTERVAL: Duration = Duration::from_secs(10);
/// The time that a run needs to revert its faults and remove its objects.
const CLEANUP_TIME: Duration = Duration::from_secs(300);

/// Completes with the reason why the run must stop.
pub(super) async fn of(access: &Access) -> String {
    let Ok(client) = access.through_balancer().await else {
        return std::future::pending().await;
    };
    let token = access.token_login().await.ok().flatten();
    loop {
        if let Some(problem) = expiring(&client, token) {
            return problem.into();
        }
        if let Some(problem) = rejection(&client, token).await {
            return problem.into();
        }
        sleep(INTERVAL).await;
    }
}

/// Returns a problem if the API no longer accepts the login.
pub(super) async fn has_happened(access: &Access) -> Option<Problem> {
    let client = access.through_balancer().await.ok()?;
    rejection(&client, access.token_login().await.ok()?).await
}

fn expiring(client: &Client, token: Option<&TokenLogin>) -> Option<Problem> {
    // A client keeps the certificate that a plugin gave it.
    let expiry = token.map_or(client.valid_until().map(from_api), TokenLogin::expiry)?;
    let must_stop = match token.filter(|token| token.is_renewable()) {
        Some(token) => token.is_overdue(),
        None => Timestamp::now() + CLEANUP_TIME > expiry,
    };
    must_stop.then(|| {
        Problem::new(
            format!(
                "the kubeconfig's login expires at {}, so Quorate stopped in time to clean up{}",
                expiry.strftime("%H:%M:%S UTC"),
                renewal_error(token)
            ),
            "use a credential plugin that returns tokens, or a token that outlasts the run, such \
             as one from `kubectl create token --duration 24h`",
        )
    })
}

/// An API server that has just started may reject a valid token, so one refusal is not enough.
async fn rejection(client: &Client, token: Option<&TokenLogin>) -> Option<Problem> {
    let namespaces: Api<Namespace> = Api::all(client.clone());
    let refusal = async || match namespaces.get("default").await {
        Err(kube::Error::Api(status)) if login::is_rejection(&status) => Some(status.message),
        _ => None,
    };
    refusal().await?;
    sleep(INTERVAL).await;
    Some(login::rejected(&(refusal().await? + &renewal_error(token))))
}

fn renewal_error(token: Option<&TokenLogin>) -> String {
    let error = token.and_then(TokenLogin::renewal_error);
    error.map_or_default(|error| format!(". It could not be renewed: {error}"))
}
