//! The rules for a floating address.

use std::net::{IpAddr, Ipv6Addr};

use super::Vip;

impl Vip {
    /// Whether it is an IPv6 address.
    pub fn is_ipv6(&self) -> bool {
        self.address.parse::<Ipv6Addr>().is_ok()
    }

    /// Every rule that it breaks, each as one sentence.
    pub(super) fn mistakes(&self) -> Vec<String> {
        let Self { address, prefix, interface, agent } = self;
        let of_agent = agent.iter().flat_map(|it| it.mistakes_as_address());
        let mut out: Vec<String> = of_agent.map(|it| format!("vip {address}: {it}")).collect();
        match address.parse() {
            Ok(IpAddr::V6(ip)) if !is_routable(ip) => out.push(format!(
                "vip {address}: expected a global or unique local IPv6 address, such as 2001:db8::100"
            )),
            Ok(_) => {}
            Err(_) => out.push(format!("vip {address:?}: expected an IPv4 address or an IPv6 address")),
        }
        let longest = if address.contains(':') { 128 } else { 32 };
        if !(1..=longest).contains(prefix) {
            out.push(format!("vip {address}: prefix {prefix} is not between 1 and {longest}"));
        }
        let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_' | '@');
        if interface.is_empty() || !interface.chars().all(plain) {
            out.push(format!("vip {address}: {interface:?} is not an interface name"));
        }
        out
    }
}

/// A link-local address needs the name of an interface, which differs between the managers' hosts.
fn is_routable(ip: Ipv6Addr) -> bool {
    let is_local = ip.is_unspecified() || ip.is_loopback() || ip.is_unicast_link_local();
    !is_local && !ip.is_multicast() && ip.to_ipv4_mapped().is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mistakes(address: &str, prefix: u8) -> String {
        Vip { address: address.into(), prefix, interface: "eth0".into(), agent: None }
            .mistakes()
            .join("; ")
    }

    #[test]
    fn prefix_is_limited_by_the_address_family() {
        assert_eq!(
            [mistakes("2001:db8::100", 128), mistakes("fd00::1", 64), mistakes("192.0.2.1", 32)],
            [""; 3]
        );
        assert!(mistakes("2001:db8::100", 129).ends_with("between 1 and 128"));
        assert!(mistakes("192.0.2.1", 64).ends_with("between 1 and 32"));
    }

    #[test]
    fn ipv6_address_that_clients_cannot_route_to_is_refused() {
        for address in ["::", "::1", "fe80::1", "ff02::1", "::ffff:192.0.2.1"] {
            assert!(mistakes(address, 64).contains("global or unique local"), "{address}");
        }
        for address in ["[2001:db8::1]", "fe80::1%eth0", "2001:db8:::1"] {
            assert!(mistakes(address, 64).ends_with("or an IPv6 address"), "{address}");
        }
    }
}
