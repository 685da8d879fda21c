//! Request forwarding between the nodes.
