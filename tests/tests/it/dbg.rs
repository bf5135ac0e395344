struct T(tokio::time::Instant);
impl tracing_subscriber::fmt::time::FormatTime for T {
    fn format_time(&self, w: &mut tracing_subscriber::fmt::format::Writer<'_>) -> std::fmt::Result {
        let name = beam_wire::env::Env::try_current().map(|e| e.name().to_owned()).unwrap_or_default();
        write!(w, "{:.3} {name}", self.0.elapsed().as_secs_f64())
    }
}
pub fn on() {
    use tracing_subscriber::prelude::*;
    let Ok(filter) = std::env::var("L") else { return };
    let filter: tracing_subscriber::filter::Targets = filter.parse().unwrap();
    let layer = tracing_subscriber::fmt::layer().with_timer(T(tokio::time::Instant::now())).with_ansi(false);
    let _ = tracing_subscriber::registry().with(layer).with(filter).try_init();
}
