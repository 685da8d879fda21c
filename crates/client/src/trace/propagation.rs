//! The headers of W3C Trace Context. OpenTelemetry has its propagator in the SDK crate, on which a
//! library should not depend.

use opentelemetry::trace::{SpanContext, TraceContextExt};
use opentelemetry::{Context, SpanId, TraceFlags, TraceId};

pub(super) const TRACEPARENT: &str = "traceparent";
const TRACESTATE: &str = "tracestate";

pub(crate) fn inject(span: &SpanContext, mut set_header: impl FnMut(String, String)) {
    if !span.is_valid() {
        return;
    }
    let flags = u8::from(span.is_sampled());
    let parent = format!("00-{}-{}-{flags:02x}", span.trace_id(), span.span_id());
    set_header(TRACEPARENT.to_owned(), parent);
    let state = span.trace_state().header();
    if !state.is_empty() {
        set_header(TRACESTATE.to_owned(), state);
    }
}

/// Returns `None` if `traceparent` is absent or invalid (section 3.2).
pub(crate) fn extract<'a>(header: impl Fn(&str) -> Option<&'a str>) -> Option<Context> {
    let mut fields = header(TRACEPARENT)?.trim().split('-');
    let is_hex = |it: &str| it.bytes().all(|it| matches!(it, b'0'..=b'9' | b'a'..=b'f'));
    let mut hex = |digits| fields.next().filter(|it| it.len() == digits && is_hex(it));
    let (version, trace_id, span_id, flags) = (hex(2)?, hex(32)?, hex(16)?, hex(2)?);
    // Later versions may append fields.
    if version == "ff" || (version == "00" && fields.next().is_some()) {
        return None;
    }
    let state = header(TRACESTATE).and_then(|it| it.parse().ok());
    let span = SpanContext::new(
        TraceId::from_hex(trace_id).ok()?,
        SpanId::from_hex(span_id).ok()?,
        TraceFlags::new(u8::from_str_radix(flags, 16).ok()?) & TraceFlags::SAMPLED,
        true,
        state.unwrap_or_default(),
    );
    span.is_valid()
        .then(|| Context::new().with_remote_span_context(span))
}

#[cfg(test)]
mod tests {
    use super::*;

    const VALID: &str = "00-000000000000000000000000000000ab-00000000000000cd-01";

    fn forwarded(parent: &str, state: &str) -> Option<Vec<String>> {
        let context = extract(|name| Some(if name == TRACEPARENT { parent } else { state }))?;
        let mut values = Vec::new();
        inject(context.span().span_context(), |_, value| values.push(value));
        Some(values)
    }

    #[test]
    fn a_valid_context_is_forwarded() {
        assert_eq!(forwarded(VALID, "a=1,b=2").unwrap(), [VALID, "a=1,b=2"]);
        let unsampled = VALID.replace("-01", "-00");
        assert_eq!(forwarded(&unsampled, "invalid").unwrap(), [unsampled]);
        let later = VALID.replacen("00", "01", 1) + "-more";
        assert_eq!(forwarded(&later, "").unwrap(), [VALID]);
    }

    #[test]
    fn an_invalid_context_is_ignored() {
        for end in 0..VALID.len() {
            assert_eq!(forwarded(&VALID[..end], ""), None);
        }
        for (old, new) in [
            ("00", "ff"),
            ("ab", "00"),
            ("cd", "00"),
            ("ab", "AB"),
            ("ab", "é"),
            ("-01", "-+1"),
            ("-01", "-01-more"),
        ] {
            assert_eq!(forwarded(&VALID.replacen(old, new, 1), ""), None, "{new}");
        }
    }
}
