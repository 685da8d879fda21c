//! Deletions of many queues, and new settings for a large queue.

use tanda_model::{
    AdminReply, AdminRequest, DeclareQueue, DeliveryDurability, LeaseMode, QueueChanges, QueueSpec,
    VhostId,
};

use crate::lab::{CONN, Lab, MILLION, QUEUE, Shape, queue};

fn declare_many(lab: &mut Lab, vhost: VhostId) {
    for _ in 0..50_000 {
        let spec = DeclareQueue {
            vhost,
            exclusive: true,
            ..DeclareQueue::default()
        };
        let reply = lab.admin(AdminRequest::DeclareQueue(Box::new(spec)));
        assert!(matches!(reply, AdminReply::QueueDeclared(Ok(_))));
    }
}

#[test]
#[ignore = "a measurement"]
fn exclusive_queues_are_deleted() {
    let mut lab = Lab::new();
    declare_many(&mut lab, VhostId::DEFAULT);
    lab.measure();
    assert_eq!(
        lab.admin(AdminRequest::RemoveOwnQueues),
        AdminReply::QueueRemoved(Ok(0))
    );
    lab.report("a connection with 50,000 exclusive queues closes");
}

#[test]
#[ignore = "a measurement"]
fn a_virtual_host_is_deleted() {
    let (mut lab, name) = (Lab::new(), || "tenant".to_owned());
    lab.admin(AdminRequest::CreateVhost { name: name() });
    let AdminReply::Vhost(Ok(vhost)) = lab.admin(AdminRequest::OpenVhost { name: name() }) else {
        panic!("no virtual host");
    };
    declare_many(&mut lab, vhost);
    lab.measure();
    assert_eq!(
        lab.admin(AdminRequest::DeleteVhost { name: name() }),
        AdminReply::VhostDeleted(Ok(vhost))
    );
    lab.report("a virtual host with 50,000 queues is deleted");
}

#[test]
#[ignore = "a measurement"]
fn a_queue_becomes_committed() {
    let mut lab = Lab::new();
    lab.create(QueueSpec {
        durability: DeliveryDurability::Fast,
        ..queue()
    });
    lab.publish(
        MILLION,
        Shape {
            keys: MILLION,
            ..Shape::default()
        },
    );
    lab.subscribe(CONN, LeaseMode::Timed);
    lab.run();
    lab.outputs();
    lab.measure();
    let changes = QueueChanges {
        durability: Some(DeliveryDurability::Committed),
        ..QueueChanges::default()
    };
    let reply = lab.admin(AdminRequest::UpdateQueue {
        vhost: VhostId::DEFAULT,
        name: QUEUE.to_owned(),
        changes: Box::new(changes),
    });
    assert_eq!(reply, AdminReply::Updated(Ok(())));
    lab.report("a queue with 1 M leases becomes committed");
}
