//! The proof that an operation on a resource is authorized.

use crate::CLUSTER_RESOURCE;
use laminarmq_types::access::{Operation, ResourceType};
use std::marker::PhantomData;
use std::sync::Arc;

/// The authorizer has allowed the operation `O` on a resource. A service acts on the resource in the permit, so that a permit
/// for one topic opens no other.
#[derive(Debug, Clone, Copy)]
pub struct Permit<O, R> {
    resource: R,
    operation: PhantomData<O>,
}

impl<O, R> Permit<O, R> {
    pub(super) fn new(resource: R) -> Self {
        Self {
            resource,
            operation: PhantomData,
        }
    }

    pub fn resource(&self) -> &R {
        &self.resource
    }

    pub fn into_resource(self) -> R {
        self.resource
    }
}

impl<O, R: Resource> Permit<O, R> {
    pub fn name(&self) -> &str {
        self.resource.name()
    }
}

/// An [`Operation`] as a type.
pub trait Op: Copy {
    const OPERATION: Operation;
    /// Whether only an ACL for the resource itself can allow it.
    const IS_DIRECT: bool = false;
}

pub mod op {
    macro_rules! operations {
        ($($name:ident),+) => {$(
            #[derive(Debug, Clone, Copy)]
            pub struct $name;

            impl super::Op for $name {
                const OPERATION: laminarmq_types::access::Operation = laminarmq_types::access::Operation::$name;
            }
        )+};
    }

    operations!(Read, Write, Create, Delete, Alter, Describe);
    operations!(ClusterAction, IdempotentWrite);
    operations!(DescribeConfigs, AlterConfigs);

    /// [`Delete`] for the records of a topic, which an ACL for the cluster does not allow.
    #[derive(Debug, Clone, Copy)]
    pub struct DeleteRecords;

    impl super::Op for DeleteRecords {
        const OPERATION: laminarmq_types::access::Operation =
            laminarmq_types::access::Operation::Delete;
        const IS_DIRECT: bool = true;
    }
}

pub trait Resource {
    const TYPE: ResourceType;

    fn name(&self) -> &str;
}

/// The name of a resource, or something that contains it, such as the change of a topic.
pub trait Named {
    fn name(&self) -> &str;
}

#[derive(Debug, Clone, Copy)]
pub struct Cluster;

impl Resource for Cluster {
    const TYPE: ResourceType = ResourceType::Cluster;

    fn name(&self) -> &str {
        CLUSTER_RESOURCE
    }
}

macro_rules! named_resources {
    ($($name:ident),+) => {$(
        #[derive(Debug, Clone, Copy)]
        pub struct $name<N>(pub N);

        impl<N: Named> Resource for $name<N> {
            const TYPE: ResourceType = ResourceType::$name;

            fn name(&self) -> &str {
                self.0.name()
            }
        }
    )+};
}

named_resources!(Topic, Group, TransactionalId);

impl Named for str {
    fn name(&self) -> &str {
        self
    }
}

impl Named for String {
    fn name(&self) -> &str {
        self
    }
}

impl<N: Named + ?Sized> Named for &N {
    fn name(&self) -> &str {
        (**self).name()
    }
}

impl<N: Named + ?Sized> Named for Arc<N> {
    fn name(&self) -> &str {
        (**self).name()
    }
}

/// A name, and what a request says about that resource.
impl<N: Named, T> Named for (N, T) {
    fn name(&self) -> &str {
        self.0.name()
    }
}

impl Named for crate::TopicImage {
    fn name(&self) -> &str {
        &self.topic.name
    }
}

impl Named for crate::Growth {
    fn name(&self) -> &str {
        &self.topic
    }
}

impl Named for crate::NewTopic {
    fn name(&self) -> &str {
        &self.name
    }
}
