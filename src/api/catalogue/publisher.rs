//! The causes and remedies of the problems of publishers.

use conclave_core::model::{Problem, PublisherFault};

pub(super) fn cause(fault: PublisherFault) -> &'static str {
    match fault {
        PublisherFault::Unreachable => {
            "The leader cannot connect to the publisher, or the TLS handshake fails. A failover \
             still runs, but clients of this publisher would not find the new primary."
        }
        PublisherFault::Slow => {
            "The publisher gave no answer within its deadline_ms. A failover does not wait for it."
        }
        PublisherFault::Denied => {
            "The leader's secret for this publisher is missing or wrong, or does not allow the write."
        }
        PublisherFault::Failed => {
            "The publisher answered with an error, or a setting does not fit it."
        }
        PublisherFault::Drift => {
            "A person or a program changed values that the managers own. The leader writes the \
             agreed values again, and shows this problem for one more minute."
        }
        PublisherFault::Superseded => {
            "The publisher's epoch record comes from another cluster, or has a higher epoch or term \
             than this group. The managers never overwrite such a record."
        }
    }
}

pub(super) fn remedy(fault: PublisherFault) -> &'static str {
    match fault {
        PublisherFault::Unreachable => {
            "Start the publisher, or correct its addresses, its TLS files or the network. The \
             leader tries again every second."
        }
        PublisherFault::Slow => {
            "Check the publisher's load and the network, or raise deadline_ms in its [[publisher]] \
             table. The leader keeps trying."
        }
        PublisherFault::Denied => {
            "Correct the password in [publisher.NAME] of each manager's secrets file and send \
             SIGHUP, or grant the missing right in the publisher."
        }
        PublisherFault::Failed => {
            "Remove the cause that the message names. The leader tries again every second."
        }
        PublisherFault::Drift => {
            "Stop the script or tool that writes these values. To take a replica out of the \
             readers, use `conclave drain`."
        }
        PublisherFault::Superseded => {
            "Give each cluster its own keys, names or hostgroups. If no other group manages this \
             cluster, delete the epoch record (see docs/operating/publishers.md)."
        }
    }
}

/// One problem of each kind.
pub(super) fn examples() -> [Problem; 6] {
    PublisherFault::ALL.map(|fault| {
        let why = match fault {
            PublisherFault::Unreachable => "http://127.0.0.1:8500: Connection refused",
            PublisherFault::Slow => "http://127.0.0.1:8500 gave no answer within 2.00 s",
            PublisherFault::Denied => "it answered HTTP 403 Forbidden: ACL not found",
            PublisherFault::Failed => "it answered HTTP 500 Internal Server Error: No cluster leader",
            PublisherFault::Drift => {
                "mysql/master/app1 held nothing instead of \"db1:3306\"; the managers have repaired it"
            }
            PublisherFault::Superseded => "its epoch record belongs to cluster \"app2\"",
        };
        Problem::Publisher { publisher: "consul".into(), fault, why: why.into(), is_behind: false }
    })
}
