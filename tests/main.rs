//! Integration tests on real servers: one binary, because it takes long to link.

// Real servers take real time: here the clock is what is waited for.
#![allow(clippy::disallowed_methods)]

use cases::local::program;

mod cases {
    mod adapters;
    mod add_server;
    mod addresses;
    mod age;
    mod agents;
    mod application;
    mod backlog;
    mod balancer;
    mod candidate;
    mod chain;
    mod checks;
    mod clusters;
    mod compose;
    mod crowd;
    mod data;
    mod detection;
    mod disk;
    mod drop_in;
    mod endurance;
    mod evidence;
    mod exits;
    mod failover;
    mod fence;
    mod field;
    mod guard;
    mod heal;
    mod hold;
    mod hooks;
    mod http;
    mod init;
    mod input;
    mod ipv6;
    mod kubernetes;
    mod leader;
    pub mod local;
    mod login;
    mod mariadb;
    mod mariadb_quorum;
    mod members;
    mod mha;
    mod midway;
    mod mistakes;
    mod modes;
    mod mysql5;
    mod mysql_tls;
    mod names;
    mod operator;
    mod orchestrator;
    mod people;
    mod places;
    mod promise;
    mod proxy;
    mod publishers;
    mod quorum;
    mod rebuild;
    mod relay_log;
    mod rescue;
    mod restart;
    mod returning;
    mod routines;
    mod secrets;
    mod sizes;
    mod stand;
    mod stopped;
    mod storm;
    mod switchover;
    mod table;
    mod tail;
    mod turnstile;
    mod tutorial;
    mod upgrade;
    mod verify;
    mod watching;
    mod way_out;
    mod witness;
}
