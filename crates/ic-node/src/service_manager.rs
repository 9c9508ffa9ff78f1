//! Notification of the service manager, for units with `Type=notify`.

use sd_notify::NotifyState;

/// Reports that clients are accepted. Does nothing without a service manager that waits for it.
pub fn report_ready() {
    if let Err(error) = sd_notify::notify(&[NotifyState::Ready]) {
        tracing::warn!("cannot notify the service manager: {error}");
    }
}
