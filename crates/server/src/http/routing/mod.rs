//! Exchanges, bindings, queue declaration and publishing, at the paths of RabbitMQ's management
//! API. These requests need the same permissions as their AMQP methods.

mod fields;
mod message;
mod publish;
mod queues;
mod scope;

use super::routes::Routes;

pub(super) fn routes(routes: &mut Routes) {
    publish::routes(routes);
    queues::routes(routes);
}
