//! A function with `#[boxed]` behaves like the `async fn` that it is written as.

use std::{
    cell::RefCell,
    error::Error,
    future::{pending, ready},
    pin::pin,
    task::{Context, Poll, Waker},
};

use bursar_macros::boxed;

fn poll_once<F: Future>(future: F) -> Poll<F::Output> {
    pin!(future).poll(&mut Context::from_waker(Waker::noop()))
}

#[test]
fn method_borrows_its_arguments_and_converts_errors() {
    struct Sum(u32);
    impl Sum {
        #[boxed]
        async fn add(&mut self, mut number: &str) -> Result<u32, Box<dyn Error>> {
            number = number.trim();
            self.0 += number.parse::<u32>()?;
            Ok(self.0)
        }
    }
    let mut sum = Sum(1);
    assert!(matches!(poll_once(sum.add(" 2 ")), Poll::Ready(Ok(3))));
    assert!(matches!(poll_once(sum.add("two")), Poll::Ready(Err(_))));
}

#[test]
fn state_of_the_body_is_on_the_heap() {
    #[boxed]
    async fn count() -> usize {
        ready([0_u8; 4_096]).await.len()
    }
    assert!(size_of_val(&count()) < 64);
    assert_eq!(poll_once(count()), Poll::Ready(4_096));
}

#[test]
fn unused_guards_are_held_and_dropped_in_reverse_order() {
    struct Guard<'a>(&'static str, &'a RefCell<Vec<&'static str>>);
    impl Drop for Guard<'_> {
        fn drop(&mut self) {
            self.1.borrow_mut().push(self.0);
        }
    }
    #[boxed(local)]
    async fn hold(first: Guard<'_>, _second: Guard<'_>, is_cancelled: bool) {
        let _local = Guard("local", first.1);
        if is_cancelled {
            pending::<()>().await;
        }
    }
    for is_cancelled in [false, true] {
        let dropped = RefCell::default();
        let polled = poll_once(hold(Guard("first", &dropped), Guard("second", &dropped), is_cancelled));
        assert_eq!(polled.is_pending(), is_cancelled);
        assert_eq!(dropped.into_inner(), ["local", "second", "first"]);
    }
}
