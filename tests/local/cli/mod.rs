//! The command line: help, errors, exit codes, files, and the commands that need no inventory.

mod advice;
mod bench;
mod causes;
mod checkouts;
mod commands;
mod compat;
mod control_characters;
mod direct;
mod drop_in_scripts;
mod elsewhere;
mod endless_input;
mod exec;
mod first_minutes;
mod hung_server;
mod inventories;
mod reference;
mod restartable;
mod saved_files;
mod screens;
mod scripts;
mod top;
mod znode_scenarios;
mod znodes;
