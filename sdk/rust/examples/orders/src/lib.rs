//! An ordinary function: a JSON event in, a struct as state, a JSON record out.

use serde::{Deserialize, Serialize};
use weir::{Context, Json, Module, Result, ValueState};

#[derive(Deserialize)]
pub struct Item {
    pub sku: String,
    pub qty: i64,
    pub cents: i64,
}

#[derive(Deserialize)]
pub struct Order {
    pub id: String,
    pub customer: String,
    pub country: String,
    pub time: i64,
    pub gift: bool,
    pub items: Vec<Item>,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
struct Profile {
    orders: i64,
    cents: i64,
    last_order: String,
    country: String,
}

static PROFILE: ValueState<Json<Profile>> = ValueState::new("profile");

fn customer(ctx: &Context, Json(order): Json<Order>) -> Result<()> {
    let mut profile = PROFILE.get(ctx)?.unwrap_or_default();
    profile.orders += 1;
    profile.cents += order.items.iter().map(|item| item.qty * item.cents).sum::<i64>();
    profile.last_order = order.id;
    profile.country = order.country;
    PROFILE.set(ctx, &profile)?;
    ctx.egress("weir-out").put(ctx.key(), Json(&profile))
}

fn register(module: &mut Module) {
    module.edition(3);
    module.function("shop/customer", customer).state(&PROFILE).ingress("orders");
    module.egress("weir-out");
}

weir::export!(register);
