//! Exchanges, bindings, queue declaration and publishing, at the paths of RabbitMQ's management
//! API. These requests need the same permissions as their AMQP methods.

mod binding_list;
mod bindings;
mod exchanges;
mod fields;
mod lists;
mod message;
mod publish;
mod queues;
mod tester;

use crate::http::route_table::Routes;

pub(super) fn routes(routes: &mut Routes) {
    bindings::routes(routes);
    exchanges::routes(routes);
    publish::routes(routes);
    queues::routes(routes);
    tester::routes(routes);
}
