use serde_json::{Value, json};

use super::*;

fn name(item: &Value) -> &str {
    item["name"].as_str().unwrap()
}

fn list(names: &[&str]) -> Vec<Value> {
    names.iter().map(|name| json!({ "name": name })).collect()
}

fn shown(query: &str, names: &[&str]) -> Value {
    let pages = Pages::read(Some(query)).unwrap();
    json!(pages.of(list(names), name).unwrap())
}

#[test]
fn a_list_is_whole_or_comes_in_pages() {
    let names = ["a", "b", "c"];
    assert_eq!(shown("", &names), Value::Array(list(&names)));
    let second = shown("page=2&page_size=2", &names);
    let expected = json!({
        "total_count": 3, "filtered_count": 3, "item_count": 1, "page": 2, "page_size": 2,
        "page_count": 2, "items": [{"name": "c"}],
    });
    assert_eq!(second, expected);
    let empty = shown("page=1", &[]);
    assert_eq!(
        (&empty["page_count"], &empty["items"]),
        (&json!(0), &json!([]))
    );
}

#[test]
fn names_are_filtered_by_a_part_or_an_expression() {
    let names = ["Orders.new", "orders.old", "mail +1"];
    let those = |query: &str| shown(query, &names);
    assert_eq!(those("name=ORDERS"), json!(list(&names[..2])));
    assert_eq!(those("name=mail%20%2B1"), json!(list(&names[2..])));
    assert_eq!(those("name=mail+%2b"), json!(list(&names[2..])));
    let query = "name=%5E.*%5C.new%24&use_regex=true&page=1";
    let page = those(query);
    assert_eq!(page["items"], json!(list(&names[..1])));
    assert_eq!(
        (&page["total_count"], &page["filtered_count"]),
        (&json!(3), &json!(1))
    );
}

#[test]
fn invalid_queries_are_rejected() {
    for query in [
        "page=0",
        "page=x",
        "page_size=501",
        "page=2",
        "name=%",
        "name=%zz",
        "name=%ff",
        "name=(&use_regex=true",
        "name=a&use_regex=yes",
        "sort=name&sort_reverse=1",
    ] {
        let refused = Pages::read(Some(query)).and_then(|pages| pages.of(list(&["a"]), name));
        assert!(refused.is_err(), "{query}");
    }
}

#[test]
fn an_expression_ignores_case_and_may_look_ahead() {
    let names = ["Orders.new", "orders.old", "mail"];
    let query = "use_regex=true&name=%5EORDERS%5C.(%3F!old)";
    assert_eq!(shown(query, &names), json!(list(&names[..1])));
}

#[test]
fn an_expression_that_takes_too_many_steps_is_rejected() {
    let pages = Pages::read(Some("use_regex=true&name=%5E(a%7Ca(%3F!b))*%5C1c")).unwrap();
    assert!(pages.of(list(&[&"a".repeat(60)]), name).is_err());
}

fn nested(query: &str) -> Value {
    let all = vec![
        json!({"name": "a", "stats": {"in": 10, "out": 1}}),
        json!({"name": "b"}),
        json!({"name": "c", "stats": {"in": 9.5, "out": 2}}),
        json!({"name": "d", "stats": {"in": 10, "out": 3}}),
    ];
    json!(Pages::read(Some(query)).unwrap().of(all, name).unwrap())
}

#[test]
fn lists_are_sorted_by_a_dotted_path_before_they_are_paged() {
    let sorted = |query: &str| nested(&format!("{query}&columns=name"));
    assert_eq!(sorted("sort=stats.in"), json!(list(&["b", "c", "a", "d"])));
    assert_eq!(
        sorted("sort_reverse=true"),
        json!(list(&["d", "c", "b", "a"]))
    );
    assert_eq!(sorted("sort=unknown"), json!(list(&["a", "b", "c", "d"])));
    let page = sorted("sort=stats.in&sort_reverse=true&page=2&page_size=2");
    assert_eq!(page["items"], json!(list(&["c", "b"])));
}

#[test]
fn columns_keep_their_nesting() {
    let first = |columns: &str| nested(&format!("columns={columns}"))[0].clone();
    assert_eq!(
        first("stats.out,name,other"),
        json!({"name": "a", "stats": {"out": 1}})
    );
    for columns in ["stats,stats.in", "stats.in,stats"] {
        assert_eq!(first(columns), json!({"stats": {"in": 10, "out": 1}}));
    }
}

#[test]
fn only_the_rows_of_the_page_are_converted() {
    struct Counted<'a>(u32, &'a std::cell::Cell<u32>);
    impl Row for Counted<'_> {
        type Json = u32;

        fn name(&self) -> &str {
            "row"
        }

        fn json(&self) -> u32 {
            self.1.set(self.1.get() + 1);
            self.0
        }

        fn sort_key(&self, _: &str) -> Option<SortKey<'_>> {
            Some(u64::from(self.0).into())
        }
    }
    let converted = std::cell::Cell::new(0);
    let rows: Vec<_> = (0..1000).map(|it| Counted(it, &converted)).collect();
    let pages = Pages::read(Some("page=2&page_size=2&sort=x&sort_reverse=true")).unwrap();
    assert_eq!(
        json!(pages.rows(&rows).unwrap())["items"],
        json!([997, 996])
    );
    assert_eq!(converted.get(), 2);
}
