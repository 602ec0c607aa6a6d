//! Ranges of a map's names, in unary calls and in a session.

use driftkv_client::v1::{ErrorCode, MapReply};
use driftkv_client::{Connector, GetOptions, MapUpdate, NameRange};
use driftkv_harness::cluster::{SOON, Shape};

use super::{BUCKET, start, text, update};

driftkv_harness::in_both_modes! { a_node_returns_only_the_page_of_a_range(3) }

async fn a_node_returns_only_the_page_of_a_range(shape: Shape) {
    let cluster = start(shape).await;
    let client = cluster.client(0);
    let fields = MapUpdate::new().put("", "0").put("a", "1").put("b", "2").put(vec![0xff_u8], "3");
    update(&client, "room", fields.put("large", vec![b'x'; 8_192])).await;
    update(&client, "room", MapUpdate::new().add("b", 7)).await;
    // The clients would cut a whole map down too, but this limit lets only a page through.
    let session = Connector::default().session(&cluster.nodes[1].client.to_string(), 16).await.unwrap();
    let (unary, session) = (client.limited(1_024), session.limited(1_024));
    let options = GetOptions { timeout: Some(SOON), ..cluster.newest() };
    let read = async |range: &NameRange| -> MapReply {
        let page = unary.get_map_range(BUCKET, "room", range, options.clone()).await.unwrap();
        let same = session.get_map_range(BUCKET, "room", range, options.clone()).await.unwrap();
        assert_eq!((&page.entries, &page.next), (&same.entries, &same.next));
        page
    };
    let all = NameRange::new;
    for (mut range, expected) in [
        (all().end("c").limit(2), vec!["=0 a=1", "b=2 b:7"]),
        (all().end("c").reverse().limit(1), vec!["b=2 b:7", "a=1", "=0"]),
        (all().start("a").end("b"), vec!["a=1"]),
        (all().prefix([0xff_u8]), vec!["\\xff=3"]),
        (all().start("b").end("a"), vec![""]),
    ] {
        let mut pages = Vec::new();
        loop {
            let page = read(&range).await;
            pages.push(text(&page.entries));
            if page.next.is_empty() {
                break;
            }
            range = range.resume(&page.next);
        }
        assert_eq!(pages, expected);
    }
    for (range, code) in
        [(all().prefix("l"), ErrorCode::ReplyTooLarge), (all().start(vec![b'n'; 100_000]), ErrorCode::InvalidArgument)]
    {
        assert_eq!(unary.get_map_range(BUCKET, "room", &range, options.clone()).await.unwrap_err().code, code);
        assert_eq!(session.get_map_range(BUCKET, "room", &range, options.clone()).await.unwrap_err().code, code);
    }
}
