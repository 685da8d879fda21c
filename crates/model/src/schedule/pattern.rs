//! The text of a cron pattern: its day fields, and what its author may have meant otherwise.

use std::collections::BTreeSet;

const WEEKDAYS: [&str; 8] = [
    "Sunday",
    "Monday",
    "Tuesday",
    "Wednesday",
    "Thursday",
    "Friday",
    "Saturday",
    "Sunday",
];
/// Each field's name, and its number of values.
const FIELDS: [(&str, u32); 5] = [
    ("minute", 60),
    ("hour", 24),
    ("day of month", 31),
    ("month", 12),
    ("day of week", 7),
];

/// The five fields of a pattern.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pattern<'a>([&'a str; 5]);

impl<'a> Pattern<'a> {
    /// `None` for a name such as `@daily`.
    pub(super) fn new(text: &'a str) -> Option<Self> {
        let fields: Vec<_> = text.split_whitespace().collect();
        fields.try_into().ok().map(Self)
    }

    /// Whether Debian's cron needs both day fields to match, and [`super::Rule::Cron`] only one.
    pub(super) fn needs_both_days(self) -> bool {
        let [_, _, day, _, weekday] = self.0;
        let is_wildcard = |it: &str| matches!(it.split(',').next(), Some("*" | "?"));
        (day.starts_with('*') || weekday.starts_with('*'))
            && !is_wildcard(day)
            && !is_wildcard(weekday)
    }

    /// If the pattern needs both day fields, returns the one in which either field matches.
    pub(super) fn with_either_day(self) -> Option<String> {
        let [minute, hour, day, month, weekday] = self.0;
        self.needs_both_days().then(|| {
            let day = day.replacen('*', "1-31", 1);
            let weekday = weekday.replacen('*', "0-7", 1);
            format!("{minute} {hour} {day} {month} {weekday}")
        })
    }

    /// Says why the pattern would not run when its author expects.
    pub(super) fn mistake(self) -> Option<String> {
        self.large_step().or_else(|| self.weekday_in_week())
    }

    fn large_step(self) -> Option<String> {
        let mut fields = self.0.into_iter().zip(FIELDS);
        fields.find_map(|(field, (name, values))| {
            let step = |it: &str| it.split_once('/')?.1.parse::<u32>().ok();
            let part = field.split(',').find(|it| step(it) > Some(values))?;
            Some(format!(
                "the step of {part:?} exceeds the {values} values of the {name} field, so it \
                 matches only its first value; for a longer interval, use --every or every_ms"
            ))
        })
    }

    /// Celery needs both day fields to match, so `1-7` and `tue` mean the first Tuesday there.
    fn weekday_in_week(self) -> Option<String> {
        let [minute, hour, days, month, weekday] = self.0;
        let name = |it: &str| Some(it.get(..3)?.to_lowercase());
        let named = || {
            WEEKDAYS
                .into_iter()
                .find(|it| weekday.len() == 3 && name(it) == name(weekday))
        };
        let day = weekday
            .parse::<usize>()
            .map_or_else(|_| named(), |it| WEEKDAYS.get(it).copied())?;
        let mut all = BTreeSet::new();
        for part in days.split(',') {
            let (first, last) = part.split_once('-').unwrap_or((part, part));
            all.extend(first.parse::<u8>().ok()?..=last.parse().ok()?);
        }
        let first = *all.first()?;
        let (short, week) = (name(day)?, first.div_ceil(7).max(1));
        (all.len() == 7 && all.last()? - first == 6).then(|| {
            format!(
                "the days {days:?} and the weekday {weekday:?} match each of those days and every \
                 {day}; for one {day} a month, write \"{minute} {hour} * {month} {short}#{week}\""
            )
        })
    }

    /// Quartz needs a `?` as the day of month beside a weekday, and has no weekday 0.
    pub(super) fn quartz_warning(self) -> Option<String> {
        let [_, _, "?", _, weekday] = self.0 else {
            return None;
        };
        let ranges = weekday
            .split(',')
            .filter_map(|it| it.split(['/', '#', 'L', 'l']).next());
        let numbers = ranges
            .flat_map(|it| it.split('-'))
            .filter_map(|it| it.parse::<usize>().ok());
        let number = numbers.min()?;
        let here = WEEKDAYS.get(number)?;
        let quartz = WEEKDAYS.get(number.checked_sub(1)?)?;
        Some(format!(
            "the weekday {number} in {weekday:?} is {here}, because Sunday is 0; Quartz and AWS \
             count from Sunday as 1, and mean {quartz}; write names, as in mon-fri or friL"
        ))
    }
}
