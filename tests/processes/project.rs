//! The structure of the code and of the manual.

mod architecture;
mod console_parity;
mod manual_links;
