//! Tests of the program with files of other users.

mod foreign;
