//! The workflows of tools/internal/bench/guest/workflows. The input is the number of steps.
use http_body_util::BodyExt;
use hyper_util::client::legacy::{connect::HttpConnector, Client};
use hyper_util::rt::TokioExecutor;
use restate_sdk::prelude::*;

use crate::KeyedCounterClient;

/// Each step adds 1 to the counter that the run's ID names before its dot.
pub struct Functions;

#[restate_sdk::workflow]
impl Functions {
    #[handler]
    async fn run(&self, context: WorkflowContext<'_>, steps: i64) -> Result<i64, HandlerError> {
        let counter = context.key().split('.').next().unwrap_or_default().to_owned();
        let mut sum = 0;
        for _ in 0..steps {
            sum = context.object_client::<KeyedCounterClient>(counter.clone()).add(1).call().await?;
        }
        Ok(sum)
    }
}

/// Each step passes the previous result to an HTTP service that adds 1.
pub struct Requests {
    client: Client<HttpConnector, String>,
    url: hyper::Uri,
}

impl Requests {
    pub fn new(url: hyper::Uri) -> Self {
        let mut connector = HttpConnector::new();
        connector.set_nodelay(true);
        Self { client: Client::builder(TokioExecutor::new()).build(connector), url }
    }

    async fn increment(&self, n: i64) -> Result<i64, HandlerError> {
        let request = hyper::Request::post(self.url.clone()).body(n.to_string())?;
        let body = self.client.request(request).await?.into_body().collect().await?.to_bytes();
        Ok(std::str::from_utf8(&body)?.parse()?)
    }
}

#[restate_sdk::workflow]
impl Requests {
    #[handler]
    async fn run(&self, context: WorkflowContext<'_>, steps: i64) -> Result<i64, HandlerError> {
        let mut n = 0;
        for _ in 0..steps {
            n = context.run(move || self.increment(n)).await?;
        }
        Ok(n)
    }
}
