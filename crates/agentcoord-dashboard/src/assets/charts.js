// Finishes the timeline and the task graph after each update: positions marks, draws edges and shows details.
'use strict';

{
  const TOOLTIP_MARGIN = 8;
  // The space between two cards in charts.css.
  const CARD_GAP = 16;

  const root = document.getElementById('page');
  const tooltip = Object.assign(document.createElement('div'), { id: 'tooltip', hidden: true });
  const observer = new MutationObserver(decorate);

  let describedMark = null;
  let revealedUrl = '';

  // The content security policy forbids inline styles in the HTML, but lets a script set them.
  function applyPositions() {
    for (const element of root.querySelectorAll('[data-left], [data-width]')) {
      const { left, width } = element.dataset;
      if (left) element.style.left = left + '%';
      if (width) element.style.width = width + '%';
    }
  }

  function drawEdges() {
    const graph = document.getElementById('graph');
    if (!graph) return;

    const canvas = graph.querySelector('svg');
    const edges = [];
    for (const card of graph.querySelectorAll('.card')) {
      for (const key of card.dataset.after.split(' ').filter(Boolean)) {
        edges.push(createEdge(canvas, document.getElementById('task-' + key), card));
      }
    }

    canvas.replaceChildren(...edges);
    highlightEdges(graph.querySelector('.card:hover, .card:focus-within'));
  }

  function createEdge(canvas, from, to) {
    let [x, y] = [from.offsetLeft + from.offsetWidth, centerY(from)];
    let path = `M${x} ${y}`;

    // Curves to the left end of a horizontal stretch, and follows that.
    const follow = (left, right, height) => {
      const middle = (x + left) / 2;
      path += ` C${middle} ${y} ${middle} ${height} ${left} ${height} H${right}`;
      [x, y] = [right, height];
    };

    // An edge that skips a stage passes between its cards. Behind one, it would seem to end there.
    for (let stage = from.closest('.stage').nextElementSibling; !stage.contains(to); stage = stage.nextElementSibling) {
      follow(stage.offsetLeft, stage.offsetLeft + stage.offsetWidth, findGap(stage, (y + centerY(to)) / 2));
    }
    follow(to.offsetLeft - 7, to.offsetLeft - 1, centerY(to));

    const arrowhead = 'm-5 -4 l5 4 l-5 4';
    const edge = document.createElementNS(canvas.namespaceURI, 'path');
    edge.setAttribute('d', `${path} ${arrowhead}`);
    edge.classList.toggle('satisfied', from.matches('.node-done'));
    Object.assign(edge.dataset, { from: from.id, to: to.id });
    return edge;
  }

  function centerY(card) {
    return card.offsetTop + card.offsetHeight / 2;
  }

  // Finds the height closest to `y` that's below one of a stage's cards, and clear of the next.
  function findGap(stage, y) {
    const gaps = [...stage.querySelectorAll('.card')].map(card => card.offsetTop + card.offsetHeight + CARD_GAP / 2);
    if (y > gaps.at(-1)) return y;

    return gaps.reduce((best, gap) => (Math.abs(gap - y) < Math.abs(best - y) ? gap : best));
  }

  function highlightEdges(card) {
    for (const edge of root.querySelectorAll('#graph path')) {
      edge.classList.toggle('lit', edge.dataset.from === card?.id || edge.dataset.to === card?.id);
    }
  }

  // On arriving at a view, scrolls the menu to its entry, and a wide graph to where the work is.
  function revealCurrent() {
    if (revealedUrl === location.href) return;
    revealedUrl = location.href;

    const card = root.querySelector('#graph [aria-current]') ?? root.querySelector('#graph .card:not(.node-done)');
    centerHorizontally(root.querySelector('nav'), root.querySelector('nav [aria-current]'));
    centerHorizontally(document.getElementById('graph'), card);
  }

  function centerHorizontally(container, element) {
    if (!element) return;

    const center = box => box.left + box.width / 2;
    container.scrollLeft += center(element.getBoundingClientRect()) - center(container.getBoundingClientRect());
  }

  function updateTooltip() {
    tooltip.hidden = !describedMark?.isConnected;
    if (tooltip.hidden) return;

    const lines = describedMark.getAttribute('aria-label').split('\n');
    tooltip.replaceChildren(...lines.map(line => Object.assign(document.createElement('div'), { textContent: line })));

    const mark = describedMark.getBoundingClientRect();
    const { offsetWidth: width, offsetHeight: height } = tooltip;
    const left = Math.min(mark.left + (mark.width - width) / 2, root.clientWidth - width - TOOLTIP_MARGIN);
    const fitsBelow = mark.bottom + height + 2 * TOOLTIP_MARGIN < innerHeight;

    tooltip.style.left = Math.max(left, TOOLTIP_MARGIN) + 'px';
    tooltip.style.top = (fitsBelow ? mark.bottom + TOOLTIP_MARGIN : mark.top - height - TOOLTIP_MARGIN) + 'px';
  }

  // Describes the mark under the pointer, or else the one with the focus, which a tap gives it.
  function followPointerOrFocus(event) {
    describedMark = event.target.closest('.mark') ?? document.activeElement.closest('.mark');
    updateTooltip();
    highlightEdges(event.target.closest('.card'));
  }

  function handleKey(event) {
    const mark = event.target.closest('.mark');
    const neighbors = { ArrowLeft: mark?.previousElementSibling, ArrowRight: mark?.nextElementSibling };
    neighbors[event.key]?.focus();

    if (event.key === 'Escape') {
      describedMark = null;
      updateTooltip();
    }
  }

  function decorate() {
    // The sign-in page has nothing to decorate.
    const header = root.querySelector('header');
    if (!header) return;

    // The time axis sticks below the header, whose height depends on the screen.
    document.body.style.setProperty('--header-height', header.offsetHeight + 'px');

    applyPositions();
    drawEdges();
    revealCurrent();
    updateTooltip();

    // Our own changes mustn't trigger another round.
    observer.takeRecords();
  }

  document.body.append(tooltip);
  observer.observe(root, { subtree: true, childList: true, attributeFilter: ['style', 'data-left', 'data-after'] });

  root.addEventListener('mouseover', followPointerOrFocus);
  root.addEventListener('mouseleave', followPointerOrFocus);
  root.addEventListener('focusin', followPointerOrFocus);
  root.addEventListener('keydown', handleKey);
  root.addEventListener('scroll', updateTooltip, { passive: true });
  addEventListener('resize', decorate);
  decorate();
}
