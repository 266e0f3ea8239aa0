//! The board: append-only threads.

use agentcoord_core::Error;
use agentcoord_core::board::{
    OpenThread, Place, PostMessage, Search, ThreadFilter, ThreadPriority, ThreadStatus, UpdateThread,
};
use agentcoord_core::ids::Id;
use agentcoord_core::limits;

use crate::actor::{Scene, assert_invalid, assert_refused, id_prefix, strings};
use crate::assert_err;

/// Checks that concurrent posts are all kept and are read back in a consistent order.
pub async fn concurrent_posts_are_all_kept(scene: Scene) {
    let ada = scene.agent("ada").await;
    let thread = ada
        .run(OpenThread::new("a question", None))
        .await
        .expect("accepted")
        .thread;

    let mut handles = Vec::new();
    for number in 0..6 {
        let agent = scene.agent(&format!("agent {number}")).await;
        let thread = thread.clone();
        handles.push(tokio::spawn(async move {
            for round in 0..10 {
                agent
                    .run(PostMessage::new(&thread, format!("{number}/{round}")))
                    .await
                    .expect("accepted");
            }
        }));
    }
    for handle in handles {
        handle.await.expect("no panic");
    }

    let found = scene.store().board().find(&id_prefix(&thread)).await.expect("there");
    let messages = scene.store().board().messages(&found, 0, 1_000).await;
    let messages = messages.expect("readable");
    assert_eq!(messages.len(), 60);
    assert!(messages.iter().zip(1..).all(|(m, number)| m.number == number));

    for number in 0..6 {
        let by_author: Vec<&str> = messages
            .iter()
            .map(|m| m.content.as_str())
            .filter(|c| c.starts_with(&format!("{number}/")))
            .collect();
        assert_eq!(
            by_author,
            (0..10).map(|round| format!("{number}/{round}")).collect::<Vec<_>>()
        );
    }

    let tail = scene.store().board().messages(&found, 58, 10).await.expect("readable");
    assert_eq!(tail, messages[58..]);
    let past_end = scene.store().board().messages(&found, u64::MAX, 10).await;
    assert_eq!(past_end.expect("readable"), []);
}

/// Checks that a thread with an opening message is read back with its title, author, priority, link and text unchanged.
pub async fn thread_is_read_back_unchanged(scene: Scene) {
    let ada = scene.agent("ada").await;
    let text = "first line\nsecond \u{1F980}".to_owned();
    let body = OpenThread {
        priority: ThreadPriority::High,
        tags: vec!["api".to_owned()],
        link: Some("src/main.rs".to_owned()),
        ..OpenThread::new("How?", Some(text.clone()))
    };
    let key = ada.run(body).await.expect("accepted").thread;

    let thread = scene.store().board().find(&id_prefix(&key)).await.expect("there");
    assert_eq!(
        (thread.title.as_str(), thread.posted_by.as_str(), thread.count),
        ("How?", "agent:ada", 1)
    );
    assert_eq!(
        (thread.priority, thread.link.as_deref()),
        (ThreadPriority::High, Some("src/main.rs"))
    );

    let messages = scene.store().board().messages(&thread, 0, 10).await.expect("readable");
    assert_eq!(
        (messages[0].content.as_str(), messages[0].author.as_str()),
        (text.as_str(), "agent:ada")
    );

    let grace = scene.human("grace").await;
    let again = grace.run(PostMessage::new(&key, "because")).await.expect("accepted");
    assert_eq!(again.messages, 2);
}

/// Checks that a post can refer to a thread by its short ID or any longer form, and that an unknown ID writes nothing.
pub async fn thread_is_found_by_any_form_of_its_id(scene: Scene) {
    let ada = scene.agent("ada").await;
    let body = OpenThread::new("a question", None);
    let full_id = body.id.clone();
    let key = ada.run(body).await.expect("accepted").thread;

    for input in [key.as_str(), &full_id.as_str()[..12], full_id.as_str()] {
        assert_eq!(
            ada.run(PostMessage::new(input, "hello")).await.expect("there").thread,
            key
        );
    }

    let before = scene.csn().await;
    assert_err!(
        ada.run(PostMessage::new("0000000000", "hello")).await,
        Error::NotFound { .. }
    );
    assert_eq!(scene.csn().await, before);

    let prefix = id_prefix(&full_id.as_str()[..4]);
    let found = scene
        .store()
        .board()
        .find(&prefix)
        .await
        .expect("a short unique prefix will do");
    assert_eq!(found.key, key);
}

/// Checks that an ambiguous prefix lists the threads it matches.
pub async fn an_ambiguous_prefix_lists_the_candidates(scene: Scene) {
    let ada = scene.agent("ada").await;
    for tail in ["1", "2"] {
        let full_id: Id = format!("abcd000{tail}00000000000000000000000{tail}")
            .parse()
            .expect("hex digits");
        let request = OpenThread {
            id: full_id,
            ..OpenThread::new("a question", None)
        };
        ada.run(request).await.expect("accepted");
    }

    let found = scene.store().board().find(&id_prefix("abcd")).await;
    assert_err!(found, Error::Ambiguous { candidates, .. } if candidates == ["abcd0001", "abcd0002"]);
}

/// Checks that threads are listed by priority, then newest first. Resolved ones are listed only on request.
pub async fn threads_are_listed_urgent_then_newest(scene: Scene) {
    let ada = scene.agent("ada").await;
    let mut keys = Vec::new();
    for (title, priority) in [
        ("low", ThreadPriority::Low),
        ("old", ThreadPriority::Normal),
        ("new", ThreadPriority::Normal),
        ("high", ThreadPriority::High),
        ("done", ThreadPriority::High),
    ] {
        let request = OpenThread {
            priority,
            ..OpenThread::new(title, None)
        };
        keys.push(ada.run(request).await.expect("accepted").thread);
    }

    let resolve = UpdateThread::to(&keys[4], ThreadStatus::Resolved);
    ada.run(resolve).await.expect("there");

    let list = async |statuses: Vec<ThreadStatus>, limit, cursor| {
        let filter = ThreadFilter {
            statuses,
            limit,
            cursor,
            ..ThreadFilter::default()
        };
        let page = scene.store().board().list(&filter).await.expect("readable");
        let titles: Vec<_> = page.items.into_iter().map(|thread| thread.record.title).collect();
        (titles, page.cursor)
    };

    assert_eq!(list(Vec::new(), 10, None).await.0, ["high", "new", "old", "low"]);
    assert_eq!(list(vec![ThreadStatus::Resolved], 10, None).await.0, ["done"]);

    let (first, cursor) = list(Vec::new(), 3, None).await;
    assert_eq!(first, ["high", "new", "old"]);
    assert_eq!(list(Vec::new(), 3, cursor).await.0, ["low"]);
}

/// Checks that a thread can be resolved, reopened, reprioritized and retagged, and that a reply can resolve it in the
/// same transaction.
pub async fn a_thread_is_resolved_reopened_and_tagged(scene: Scene) {
    let ada = scene.agent("ada").await;
    let body = OpenThread {
        tags: strings(&["api", "api", "docs"]),
        ..OpenThread::new("a question", None)
    };
    let key = ada.run(body).await.expect("accepted").thread;
    let fetch = async || scene.store().board().find(&id_prefix(&key)).await.expect("there");

    let replied = PostMessage {
        status: Some(ThreadStatus::Resolved),
        ..PostMessage::new(&key, "because")
    };
    assert_eq!(ada.run(replied).await.expect("there").messages, 1);
    assert_eq!(
        (fetch().await.status, fetch().await.resolved_at.is_some()),
        (ThreadStatus::Resolved, true)
    );

    ada.run(UpdateThread::to(&key, ThreadStatus::Active))
        .await
        .expect("there");
    assert_eq!(
        (fetch().await.status, fetch().await.resolved_at),
        (ThreadStatus::Active, None)
    );

    let tagged = async |tag: &str| {
        let filter = ThreadFilter {
            tag: Some(tag.to_owned()),
            limit: 10,
            ..ThreadFilter::default()
        };
        scene.store().board().list(&filter).await.expect("readable").items.len()
    };
    assert_eq!(
        (tagged("api").await, tagged("docs").await, tagged("ops").await),
        (1, 1, 0)
    );

    let tags = Some(strings(&["ops"]));
    let change = UpdateThread {
        thread: key.clone(),
        priority: Some(ThreadPriority::High),
        tags,
        ..Default::default()
    };
    ada.run(change).await.expect("there");
    assert_eq!(
        (fetch().await.priority, fetch().await.status),
        (ThreadPriority::High, ThreadStatus::Active)
    );
    assert_eq!((tagged("api").await, tagged("ops").await), (0, 1));

    assert_err!(
        ada.run(UpdateThread::to("0000000000", ThreadStatus::Active)).await,
        Error::NotFound { .. }
    );
}

/// Checks that a listing applies its filters to every page.
pub async fn thread_filters_apply_to_every_page(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    for number in 0..5 {
        let body = OpenThread {
            link: (number % 2 == 0).then(|| "src/main.rs".to_owned()),
            ..OpenThread::new(format!("thread {number}"), None)
        };
        let author = if number == 4 { &bob } else { &ada };
        author.run(body).await.expect("accepted");
    }

    let filter = ThreadFilter {
        link: Some("src/main.rs".to_owned()),
        posted_by: Some("agent:ada".to_owned()),
        limit: 1,
        ..ThreadFilter::default()
    };
    let first = scene.store().board().list(&filter).await.expect("readable");

    let rest = ThreadFilter {
        cursor: first.cursor,
        limit: 10,
        ..filter
    };
    let rest = scene.store().board().list(&rest).await.expect("readable");
    let titles: Vec<String> = first
        .items
        .into_iter()
        .chain(rest.items)
        .map(|t| t.record.title)
        .collect();
    assert_eq!((titles, rest.cursor), (strings(&["thread 2", "thread 0"]), None));

    let bad_cursor = ThreadFilter {
        cursor: Some("00".to_owned()),
        limit: 1,
        ..ThreadFilter::default()
    };
    assert_invalid(scene.store().board().list(&bad_cursor).await, "cursor");
}

/// Checks that reusing an idempotency key posts nothing and returns the original post, or is refused if the content
/// differs.
pub async fn a_repeated_key_posts_once(scene: Scene) {
    let ada = scene.agent("ada").await;
    let open = || OpenThread {
        key: Some("deploy".to_owned()),
        ..OpenThread::new("a question", Some("why?".to_owned()))
    };
    let first = ada.run(open().seal()).await.expect("accepted");

    let reply = || PostMessage {
        key: Some("deploy".to_owned()),
        ..PostMessage::new(&first.thread, "because")
    };
    let replied = ada.run(reply().seal()).await.expect("accepted");
    ada.run(PostMessage::new(&first.thread, "something else"))
        .await
        .expect("accepted");

    let before = scene.csn().await;
    let again = ada.run(open().seal()).await.expect("accepted");
    assert_eq!(
        (again.thread, again.messages, again.duplicate),
        (first.thread.clone(), 1, true)
    );
    let again = ada.run(reply().seal()).await.expect("accepted");
    assert_eq!(
        (again.messages, again.duplicate, replied.duplicate),
        (replied.messages, true, false)
    );

    assert_eq!(scene.csn().await, before);

    let other = OpenThread {
        title: "another".to_owned(),
        ..open()
    };
    assert_refused(ada.run(other.seal()).await, "key_reused");
    assert_invalid(ada.run(reply()).await, "digest");
}

/// Checks that a search covers titles, tags and messages of open and resolved threads, ignores case, and returns each
/// thread once.
pub async fn search_finds_titles_tags_and_texts(scene: Scene) {
    let ada = scene.agent("ada").await;
    let title = ada
        .run(OpenThread::new("The Cache is cold", None))
        .await
        .expect("accepted")
        .thread;
    let tags = strings(&["cache"]);
    let request = OpenThread {
        tags,
        ..OpenThread::new("a tag", None)
    };
    let tag = ada.run(request).await.expect("accepted").thread;
    let text = ada
        .run(OpenThread::new("a text", Some("nothing here".to_owned())))
        .await
        .expect("accepted")
        .thread;
    ada.run(PostMessage::new(&text, "line one\nwarm the CACHE first\nline three"))
        .await
        .expect("accepted");
    ada.run(PostMessage::new(&text, "the cache again"))
        .await
        .expect("accepted");
    ada.run(OpenThread::new("none of it", Some("no".to_owned())))
        .await
        .expect("accepted");
    ada.run(UpdateThread::to(&title, ThreadStatus::Resolved))
        .await
        .expect("there");

    let mut search = Search {
        text: "cache".to_owned(),
        limit: 1,
        cursor: None,
    };
    let mut found = Vec::new();
    loop {
        let page = scene.store().board().search(&search).await.expect("readable");
        assert!(page.items.len() <= 1);
        found.extend(page.items.into_iter().map(|hit| (hit.thread.key, hit.place)));
        match page.cursor {
            Some(cursor) => search.cursor = Some(cursor),
            None => break,
        }
    }

    let line = "warm the CACHE first".to_owned();
    let in_text = Place::Message {
        number: 2,
        author: "agent:ada".to_owned(),
        line,
    };
    let expected = [
        (text, in_text),
        (tag, Place::Tag("cache".to_owned())),
        (title, Place::Title),
    ];
    assert_eq!(found, expected);

    let blank = Search {
        text: " ".to_owned(),
        limit: 1,
        cursor: None,
    };
    assert_invalid(scene.store().board().search(&blank).await, "text");
}

/// Checks that a search continues across pages when a thread has more messages than a single page scans.
pub async fn search_resumes_inside_a_long_thread(scene: Scene) {
    let ada = scene.agent("ada").await;
    let key = ada.run(OpenThread::new("long", None)).await.expect("accepted").thread;
    for _ in 0..limits::MESSAGES_PER_LOOK + 10 {
        ada.run(PostMessage::new(&key, "hay")).await.expect("accepted");
    }
    ada.run(PostMessage::new(&key, "a needle")).await.expect("accepted");

    let search = Search {
        text: "needle".to_owned(),
        limit: 10,
        cursor: None,
    };
    let first = scene.store().board().search(&search).await.expect("readable");
    assert!(first.items.is_empty() && first.cursor.is_some());

    let search = Search {
        cursor: first.cursor,
        ..search
    };
    let second = scene.store().board().search(&search).await.expect("readable");
    assert_eq!((second.items.len(), second.cursor), (1, None));
}

/// Checks that a thread ID can be used only once.
pub async fn a_thread_id_is_used_once(scene: Scene) {
    let ada = scene.agent("ada").await;
    let body = OpenThread::new("first", None);
    ada.run(body.clone()).await.expect("accepted");

    let again = OpenThread {
        title: "second".to_owned(),
        ..body
    };
    assert_refused(ada.run(again).await, "id_taken");
}

/// Checks that invalid input is refused before anything is written, with an error that names the field.
pub async fn bad_posts_write_nothing(scene: Scene) {
    let ada = scene.agent("ada").await;
    let before = scene.csn().await;
    let good = OpenThread::new("a question", None);

    for (field, bad) in [
        (
            "title",
            OpenThread {
                title: "  ".to_owned(),
                ..good.clone()
            },
        ),
        (
            "tags",
            OpenThread {
                tags: vec!["x".repeat(limits::NAME_BYTES + 1)],
                ..good.clone()
            },
        ),
        (
            "message",
            OpenThread {
                text: Some(String::new()),
                ..good.clone()
            },
        ),
        (
            "to",
            OpenThread {
                to: strings(&["bob"]),
                ..good.clone()
            },
        ),
        (
            "to",
            OpenThread {
                to: vec!["bob".to_owned(); limits::ADDRESSEES + 1],
                ..good.clone()
            },
        ),
        (
            "key",
            OpenThread {
                key: Some(String::new()),
                ..good.clone()
            },
        ),
        (
            "link",
            OpenThread {
                link: Some("x".repeat(limits::PATH_BYTES + 1)),
                ..good.clone()
            },
        ),
    ] {
        assert_invalid(ada.run(bad).await, field);
    }

    assert_invalid(ada.run(PostMessage::new("not hex", "x")).await, "thread");
    assert_invalid(ada.run(PostMessage::new("01234567", "")).await, "message");
    let long = "x".repeat(limits::BLOB_BYTES + 1);
    assert_invalid(ada.run(PostMessage::new("01234567", &long)).await, "message");

    assert_eq!(scene.csn().await, before);
}
